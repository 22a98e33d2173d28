# shellcheck shell=bash
# Functions that send a call to an oned; its answer is then read from the descriptor $api. Only
# builtins are used, so that no process has a password in its arguments.

# open_api ADDRESS PORT
open_api() { exec {api}<>"/dev/tcp/$1/$2"; }

# post_call BODY
post_call() {
  local LC_ALL=C
  printf 'POST /RPC2 HTTP/1.0\r\nContent-Type: text/xml\r\nContent-Length: %d\r\n\r\n%s' ${#1} "$1" >&"$api"
}
