# shellcheck shell=bash
# Start oned as a waiting server (keep_waiting.sh), without waiting for its API. An oned that runs
# already is ended first.
#
# For a server that the zone does not list, standard input holds two statements, a line each. The
# first writes the zone's future server list, which oned reads. The second replaces it afterwards by
# a list whose other servers do not exist, so that even after a reboot it disturbs no election.
: "${vips:?}" "${address:?}" "${port:?}" "${grpc_port:?}" "${database:?}" "${keeper:?}"
# The term in which the server waits.
: "${term:?}"
# Addresses of another generation, which this machine's clients can still call; with commas.
: "${serving?}"
source unit.sh

command -v nft >/dev/null ||
  fail nft-missing "{host} lacks the tool nft, so oned was not started there" \
    "Install the package nftables on {host}, then run the same command again." \
    "firewall rules keep a starting server from forcing an election"
require_unit
future_list='' harmless_list=''
{ read -r future_list && read -r harmless_list; } || [ -z "$future_list" ]
if [ -d $waiting ] || oned_runs; then
  mask_unit
  kill_oned
fi
drop_vips
drop_lock
announce "$address"

mkdir -m 700 $waiting
: > $waiting/lock
exception=''
[ -z "$serving" ] || exception="ip daddr { $serving } accept"
nft -f - <<RULES
table inet onebaton_waiting
delete table inet onebaton_waiting
table inet onebaton_waiting {
  chain input {
    type filter hook input priority 0; policy accept;
    iifname != "lo" tcp dport { $port, $grpc_port } reject with tcp reset
  }
  chain output {
    type filter hook output priority 0; policy accept;
    $exception
    oifname != "lo" tcp dport { $port, $grpc_port } reject with tcp reset
  }
}
RULES
if [ -n "$future_list" ]; then
  echo "$harmless_list" > $waiting/outside
  rm -f /var/lib/onebaton/known-servers
  sql "$database" <<< "$future_list"
else
  # A member never goes back to an earlier term, in which it could vote a second time.
  term=$(sql "$database" -e "SELECT GREATEST($term, COALESCE(MAX(ExtractValue(body, '//TERM') + 0), 0))
    FROM system_attributes WHERE name = 'RAFT_STATE'")
  learn_servers
fi
# The row has to be there: a follower only updates it, and would never store a term or a vote.
sql "$database" -e "REPLACE INTO system_attributes (name, body) VALUES ('RAFT_STATE',
  '<TEMPLATE><TERM><![CDATA[$((term - 1))]]></TERM><VOTEDFOR><![CDATA[-1]]></VOTEDFOR></TEMPLATE>')"

printf 'term=%d\n%s\n' "$term" "$keeper" | start_keeper 'Keep oned out of Raft until it follows a leader'
