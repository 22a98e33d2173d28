# shellcheck shell=bash
# Functions for the spooler, which keeps oned's drivers through a planned leader change
# (operations/handover/spooler.rb). It is armed as long as that oned runs.

has_no_armed_spooler() { ! compgen -G '/run/onebaton-drivers-*/commands' >/dev/null; }

# tell_spooler COMMAND: wait until it is carried out. Without an armed spooler, nothing happens.
tell_spooler() {
  local fifo answer=''
  for fifo in /run/onebaton-drivers-*/commands; do
    [ -p "$fifo" ] || continue
    {
      echo "$1" 1<> "$fifo"
      until [ "$answer" = "$1" ]; do read -r -t $((5 * ${DEADLINE_FACTOR:-1})) answer || return 1; done
    } <> "${fifo%/*}/answers"
  done
}
