# shellcheck shell=bash
# Turns references into results of local.sh, and tries the outside services among them.
source ../../machines/node/access/connect.sh
source ../../machines/node/inspection/needs.sh

# try_service service|tls HOST:PORT. Nothing is sent but a handshake.
try_service() {
  local limit_s=$((5 * ${DEADLINE_FACTOR:-1}))
  if [ "$1" = tls ]; then
    timeout "$limit_s" openssl s_client -connect "$2" -verify_return_error
  else
    can_connect "$limit_s" "${2%:*}" "${2##*:}"
  fi &>/dev/null </dev/null
}

print_need_result() {
  local item=reference:$name part='' detail="needed by $file"
  [[ $kind =~ ^(path|program|interpreter)$ ]] || name=$kind:$name item=reference:$name
  if [ "$kind" = database-user ]; then
    item=$name
  elif [[ $origin == hook:* ]]; then
    item=$origin part=$name detail="there is no $name"
    [ "$kind:$1" != interpreter:absent ] || set -- fail
  fi
  result "$item" "$part" "$1" "$detail"
}

# Reads the lines of `follow`. Files that name the same thing get one result.
judge_needs() {
  local origin file kind name status tried=0
  awk -F '\t' '{ key = ($1 ~ /^hook:/ ? $1 : "") FS $3 FS $4 }
    key in line { if (!index(files[key], $2) && length(files[key]) < 200) files[key] = files[key] " and " $2; next }
    { line[key] = $1 FS $3 FS $4 FS $5; files[key] = $2 }
    END { for (key in line) print line[key] FS files[key] }' | sort | {
    while IFS=$'\t' read -r origin kind name status file; do
      if [ "$status" != untried ]; then
        print_need_result "$status"
      elif [ $((++tried)) -le 100 ]; then
        if try_service "$kind" "$name"; then print_need_result ok; else print_need_result absent; fi &
      fi
    done
    wait
  }
}
