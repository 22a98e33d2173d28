# shellcheck shell=bash
# Functions for an oned that is held: it runs on a migrated copy, but cannot lead or reach the zone.
#
# Each of these alone keeps it harmless: its server list in the database; a fence; Raft's hooks,
# which cannot be executed; a unit that is not enabled, is not restarted, and does not start without
# the fence, which a restart of the node removes.
#
# Files: $held identifies what is held, and is written first; $held-instance is systemd's invocation
# id of the held oned; $held-hooks lists the disabled hooks with their former modes. oned's lock
# file is renamed to one.onebaton-held, because onedb refuses to run while it exists.
source ../../../machines/node/service/unit.sh

held=/var/lib/onebaton/held
# shellcheck disable=SC2034 # for pause_election.sh and promote.sh
list_pipe=/run/onebaton-list
drop_in=/etc/systemd/system/$unit.d/91-onebaton-held.conf

runs() { [ "$(state)" = active ]; }
is_fenced() { nft list table inet onebaton_held >/dev/null 2>&1; }
lower_fence() { nft delete table inet onebaton_held 2>/dev/null || true; }

arm_hooks() {
  local mode path
  [ -e "$held-hooks" ] || return 0
  while read -r mode path; do
    [ ! -e "$path" ] || chmod "$mode" "$path"
  done < "$held-hooks"
}

forget_held() {
  arm_hooks
  rm -f /var/lock/one/one.onebaton-held "$held" "$held-instance" "$held-hooks"
}

free_unit() {
  rm -f "$drop_in"
  rmdir --ignore-fail-on-non-empty "${drop_in%/*}" 2>/dev/null || true
}

require_running() {
  runs || fail standby-exited "oned is not running on {host}" \
    "Read /var/log/one/oned.log there. Run the same command again to resume." \
    "it was held, or released, and has exited since"
}

# unfence SERVER: undo all that holds the running oned, except for its server list and lock file.
# SERVER is its entry for the list of known servers, such as 3@10.0.0.21. promote.sh enables and
# reloads the unit: here that would slow the last batch down.
unfence() {
  require_running
  # Without the drop-in it was unfenced before, and systemd may have restarted it since.
  if [ -e "$drop_in" ] && [ "$(instance)" != "$(cat "$held-instance" 2>/dev/null || true)" ]; then
    fail standby-restarted "oned on {host} was restarted while it was held" \
      "Run the same command again to resume." "it keeps its fence and its list"
  fi
  local known=/var/lib/onebaton/known-servers
  echo "$1" > $known.new
  mv -f $known.new $known
  rm -f $known.next
  free_unit
  arm_hooks
  lower_fence
}
