# shellcheck shell=bash
# Print the state of the held oned as key=value; read-only.
#
# at_start is a digest of what oned reads only at its start, and not when it becomes the leader: the
# key of encrypted attributes (one_key) and the zone's settings, such as the default quotas
# (docs/opennebula.md, "Schema"). Of oned.conf only FEDERATION, RAFT and Raft's hooks are printed,
# because DB contains a password.
: "${vips:?}" "${port:?}" "${database:?}"
source held.sh
source ../../../machines/node/database/sql.sh

systemctl show -p ActiveState,UnitFileState "$unit"
settings=$(sql "$database" -e "SELECT name, body FROM system_attributes
  WHERE name <> 'RAFT_STATE' ORDER BY name")
at_start=$({ cat /var/lib/one/.one/one_key 2>/dev/null || true; echo "$settings"; } | sha256sum)
echo "at_start=${at_start%% *}"
echo "instance=$(instance)"
echo "held=$(cat "$held" 2>/dev/null || true)"
echo "held_instance=$(cat "$held-instance" 2>/dev/null || true)"
echo "listening=$(ss -Hltn "sport = :$port" | wc -l)"
is_outdated && echo outdated=yes || echo outdated=no
is_fenced && echo fence=yes || echo fence=no
[ -e "$drop_in" ] && echo bound=yes || echo bound=no
[ -e /var/lock/one/one ] && echo lock=yes || echo lock=no
[ -n "$(held_vips)" ] && echo vip=yes || echo vip=no
armed=no
while read -r _ path; do
  [ ! -e "$path" ] || [ -z "$(find -L "$path" -perm /111)" ] || armed=yes
done < <(cat "$held-hooks" 2>/dev/null || true)
echo "armed=$armed"
sections='toupper($0) ~ /^[ \t]*(FEDERATION|RAFT|RAFT_LEADER_HOOK|RAFT_FOLLOWER_HOOK)[ \t]*=/ {on=1}
  on {print} on && /\]/ {on=0}'
echo "config=$(awk "$sections" /etc/one/oned.conf 2>/dev/null | base64 -w 0 || true)"
