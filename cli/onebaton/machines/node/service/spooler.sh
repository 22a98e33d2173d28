# shellcheck shell=bash
# Functions for the spooler, which keeps oned's drivers through a planned leader change
# (upgrade/operations/handover/spooler.rb). It is armed as long as that oned runs.
source ../access/errors.sh

# This file says that the next leader change counts on a spooler. It outlives one that ends early.
spooler_expected=/run/onebaton-spooler-expected

has_no_armed_spooler() { ! compgen -G '/run/onebaton-drivers-*/commands' >/dev/null; }

# tell_spooler COMMAND: wait until it is carried out. Fails if no armed spooler confirms that.
tell_spooler() {
  local fifo answer=''
  for fifo in /run/onebaton-drivers-*/commands; do
    [ -p "$fifo" ] || continue
    {
      echo "$1" 1<> "$fifo"
      until [ "$answer" = "$1" ]; do read -r -t $((5 * ${DEADLINE_FACTOR:-1})) answer || return 1; done
    } <> "${fifo%/*}/answers"
  done
  [ "$answer" = "$1" ]
}

cancel_spooler() {
  rm -f $spooler_expected
  tell_spooler cancel || has_no_armed_spooler
}

refuse_without_spooler() {
  refuse spooler-gone "oned on {host} was not stopped: the spooler that keeps its drivers has ended, or does not answer" \
    "Run the same command again. If the last copy of files was slow, choose a quieter time, or raise timeout_factor." \
    "without the spooler, a leader change would abort running operations" \
    "its log on {host}: journalctl -u 'onebaton-drivers-*'"
}
