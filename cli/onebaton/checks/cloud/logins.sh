# shellcheck shell=bash
# Run a script on many machines as oneadmin, as OpenNebula's drivers do. Reads one name per line.
# Prints name, exit status and last output line for each, separated by tabs.
: "${remote:?}"  # the script, for sh
: "${forward:?}"  # yes: with the ssh agent, so that the script can log in elsewhere
: "${at_once:?}" "${deadline_s:?}"
source ../../machines/node/access/oneadmin.sh

# shellcheck disable=SC2016 # expanded by the shell that runs it
log_in='
  said=$(timeout -k 1 "$DEADLINE_S" ssh $OPTIONS -- "$1" sh 2>&1 <<< "$REMOTE"); status=$?
  said=${said//[$'\''\r\t'\'']/}; said=${said##*$'\''\n'\''}
  printf "%s\t%s\t%s\n" "$1" "$status" "${said:0:300}"'
options="-T -o BatchMode=yes -o ControlPath=none -o LogLevel=ERROR"
options+=" -o ConnectTimeout=$(((deadline_s + 2) / 3)) -o ForwardAgent=$forward"
# The default key exchange costs ten times the processor time.
cheap="-o KexAlgorithms=^curve25519-sha256"
# shellcheck disable=SC2086 # a list of words
if ssh -G $cheap localhost &>/dev/null; then options+=" $cheap"; fi

# ssh keeps no order between its two streams, so they are merged on the other machine.
as_driver "REMOTE=exec 2>&1; $remote" "OPTIONS=$options" "DEADLINE_S=$deadline_s" \
  xargs -r -d '\n' -n 1 -P "$at_once" bash -c "$log_in" log_in
