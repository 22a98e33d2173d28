# shellcheck shell=bash
# Functions for a dump that passes through an object store in parts.
#
# The source and the targets first read the key from standard input. Then, for each part, they print
# a line to the machine that seeds, which answers with the request to make. curl reads that from its
# own standard input, so that neither key nor link is in any argument.
source ../access/errors.sh

# The error of the whole seed has the remedy.
fail_seed() { fail "$1" "$2" ""; }
fail_transfer() { fail_seed transfer-failed "the request to the object store failed"; }
fail_damaged() { fail_seed part-damaged "a part is not the one that was sent (SHA-256 differs): it was not used"; }
fail_truncated() { fail_seed dump-truncated "the dump is truncated: its end mark ('-- Dump completed') is missing"; }

open_channels() {
  IFS= read -r key
  # &3 writes to the machine that seeds, &4 reads from it.
  exec 3>&1 4<&0 </dev/null >&2
}

# Print the next request from that machine, up to an empty line; nothing if it is gone.
read_request() {
  local line
  while IFS= read -r line <&4 && [ -n "$line" ]; do printf '%s\n' "$line"; done
}

# Ignores .curlrc, and aborts after a minute with less than 1 KiB/s.
transfer() {
  curl --disable --config - --globoff --silent --show-error --fail --connect-timeout $((15 * ${DEADLINE_FACTOR:-1})) \
    --speed-limit 1024 --speed-time 60 --retry 4 --retry-connrefused "$@"
}

# encrypt -e, or -d to decrypt. Counter mode needs no padding, and -pbkdf2 adds a salt per seed.
encrypt() {
  openssl enc "$1" -aes-256-ctr -pbkdf2 -pass fd:5 5< <(printf '%s\n' "$key")
}

# send PART_BYTES: cut standard input and send the parts, in the directory $work.
send() {
  local number=0 size sum request code
  while :; do
    head -c "$1" > "${work:?}/part"
    size=$(stat -c %s "$work/part")
    [ "$size" -gt 0 ] || break
    number=$((number + 1))
    sum=$(sha256sum < "$work/part")
    printf 'part %s %s %s\n' "$number" "$size" "${sum%% *}" >&3
    request=$(read_request)
    [ -n "$request" ] || fail_truncated
    code=$(printf '%s\n' "$request" | transfer --upload-file "$work/part" --output /dev/null \
      --write-out '%{http_code}') || fail_transfer
    case "$code" in
      2??) ;;
      *) echo "curl: the answer has HTTP status $code" >&2; fail_transfer;;
    esac
    printf 'sent %s\n' "$number" >&3
  done
}

# Print all parts as one stream. curl's status 63: the object is larger than the one that was sent.
receive() {
  local number size sum request got failed
  while read -r number size sum <&4; do
    [ "$number" != end ] || return 0
    request=$(read_request)
    failed=0
    printf '%s\n' "$request" |
      transfer --max-filesize "$size" --output "$work/part" || failed=$?
    [ "$failed" != 63 ] || fail_damaged
    [ "$failed" = 0 ] || fail_transfer
    got=$(sha256sum < "$work/part")
    [ "${got%% *}" = "$sum" ] || fail_damaged
    cat "$work/part"
    printf 'taken %s\n' "$number" >&3
  done
  fail_truncated
}
