# shellcheck shell=bash
# Functions for what the cloud's objects need from a front-end. Source sqlite.sh too.
source packages.sh

# list_context_files DATABASE. The leader copies each file of CONTEXT/FILES at each boot of its VM.
# Prints each path, and an object that names it. A service has its roles' templates in JSON.
list_context_files() {
  local query
  read -r -d '' query <<'SQL' || true
source context_files.sql
SQL
  sql "$1" <<< "$query" | awk -F '\t' '
    {
      text = $3; gsub(/<!\[CDATA\[|\]\]>|\\+[nt]/, " ", text); gsub(/\\+"/, "\"", text)
      while (match(text, /<FILES>[^<]*|[^A-Z_]FILES"? *[=:] *("[^"]*|[^ ,"]*)/)) {
        count = split(substr(text, RSTART + 6, RLENGTH - 6), word, /[ ">=]+/); text = substr(text, RSTART + RLENGTH)
        for (n = 1; n <= count; n++) {
          # What follows a colon is its name in the guest.
          sub(/:.*/, "", word[n]); sub(/\/+$/, "", word[n])
          if (word[n] ~ /^\// && !seen[word[n]]++) print word[n] "\t" $1 " " $2
        }
      }
    }'
}

# list_hooks DATABASE: print the name and the command of each hook that runs on the leader.
list_hooks() {
  sql "$1" <<< "SELECT name, EXTRACTVALUE(body, '/HOOK/TEMPLATE/COMMAND') FROM hook_pool
    WHERE EXTRACTVALUE(body, '/HOOK/TEMPLATE/REMOTE') <> 'YES' ORDER BY oid;"
}

# Print the programs in remotes that the operator has added or changed: drivers, and their hooks.
list_own_drivers() (
  image=/usr/share/onebaton/configuration.tar.gz remotes=var/lib/one/remotes
  list_digests() {
    find -H "$remotes" \( -path "$remotes/etc" -o -path "$remotes/hooks" \) -prune -o -type f -perm -u+x \
      ! -name '*.onebaton-*' -print0 2>/dev/null | xargs -0 -r "$1" || true
  }
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  if [ -e $image ]; then
    digest=md5sum
    (cd "$scratch" && tar -x -z -f $image && list_digests $digest) > "$scratch/shipped"
  else
    digest=$(digest_program)
    mapfile -t packages < <(opennebula_packages)
    { packaged_digests "${packages[@]}" 2>/dev/null || true; } | sed 's,  /,  ,' > "$scratch/shipped"
  fi
  cd / && list_digests "$digest" | { grep -v -x -F -f "$scratch/shipped" || true; } | sed -n 's,^[0-9a-f]*  ,/,p'
)
