# shellcheck shell=bash
# Functions that call the oned on this machine. The script sets $address and $port.
source ../access/xmlrpc.sh

# call METHOD PARAMETERS: set $answer. It starts no process, so a server can wait for days at no cost.
call() {
  local session='' body api
  answer=''
  IFS= read -r session < /var/lib/one/.one/one_auth || true
  session=${session//'&'/'&amp;'}
  session=${session//'<'/'&lt;'}
  session=${session//'>'/'&gt;'}
  body="<?xml version=\"1.0\"?><methodCall><methodName>$1</methodName><params>"
  body+="<param><value><string>$session</string></value></param>$2</params></methodCall>"
  open_api "${address:?}" "${port:?}" 2>/dev/null || return 0
  post_call "$body" || true
  read -r -d '' -t $((5 * ${DEADLINE_FACTOR:-1})) -u "$api" answer || true
  exec {api}>&-
}

# read_number ELEMENT VARIABLE: set the variable to that element of $answer, or empty it.
read_number() {
  local pattern="[;<]$1(&gt;|>)([0-9]+)"
  printf -v "$2" ''
  if [[ $answer =~ $pattern ]]; then printf -v "$2" %s "${BASH_REMATCH[2]}"; fi
}

# shellcheck disable=SC2034 # for the scripts that source this one
solo=0 candidate=1 follower=2 leader=3
# Set $role and $seen_term; both are empty without an answer.
# shellcheck disable=SC2034
read_status() {
  role='' seen_term=''
  call one.zone.raftstatus ''
  read_number STATE role
  read_number TERM seen_term
}
