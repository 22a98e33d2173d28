# shellcheck shell=bash
# Stop a server immediately and permanently. Clients that can wait for the next leader get no error.
#
# The unit is masked first, so that systemd does not start oned again; the zone is still served
# meanwhile. Then, except for connections from this machine itself:
#
# 0. In a leader change, new connections to the other ports of the virtual IP are dropped. OneGate
#    and OneFlow answer their requests, for which they need the API, and are killed.
# 1. New connections are dropped, not refused (docs/opennebula.md, "Clients of a hand-over").
# 2. Requests over open connections (gRPC, HTTP keep-alive) are dropped too, once every client that
#    had just connected has sent its request. Otherwise those would be reset.
# 3. Requests in progress are answered. XML-RPC calls get up to five times the drain. Followers
#    confirm the last records, and get no more than the drain, because one of them may be dead. gRPC
#    does not show whether a call was answered: with clients connected, the whole drain is used. To a
#    follower, oned opens one gRPC connection for each record.
# 4. oned is killed. The kernel closes its connections while the machine still has the virtual IP.
#
# If a spooler keeps the drivers, oned gets no further result from the start, and is killed only
# when it has stored those that it has read, and has sent the requests that it has accepted.
# A leader change that counts on a spooler is refused without one, and leaves oned running.
#
# The rules use TCP flags, because not every machine tracks connections: the last packet of a
# request has PSH, a mere acknowledgement has not.
: "${vips:?}" "${port:?}" "${grpc_port:?}"
# Number of polls, in total and in the drain; pause between two polls.
: "${looks:?}" "${drain_polls:?}" "${pause_s:?}"
# The zone's addresses, if known. A master also calls its slaves, which the next leader updates.
: "${servers?}"
# The function that ends oned.
: "${ending:?}"
# yes: a planned leader change. Any other server is stopped whatever became of a spooler.
: "${changes_leader:?}" "${services_drain_s:?}"
source unit.sh
source spooler.sh
source ../leader_services/drain.sh

outside="! -i lo -p tcp -m multiport --dports $port,$grpc_port"
connections="$outside --syn -j DROP"
requests="$outside --tcp-flags PSH PSH -j DROP"
others="! -i lo -p tcp -d ${vips// /,} -m multiport ! --dports $port,$grpc_port --syn -j DROP"
# shellcheck disable=SC2086 # the rules are several words
remove_block() {
  nft delete table inet onebaton_cut 2>/dev/null || true
  while iptables -w 1 -D INPUT $connections 2>/dev/null; do :; done
  while iptables -w 1 -D INPUT $requests 2>/dev/null; do :; done
  while iptables -w 1 -D INPUT $others 2>/dev/null; do :; done
}
# shellcheck disable=SC2086
drop() {
  nft "add rule inet onebaton_cut input $1 drop" 2>/dev/null || iptables -w 1 -I INPUT $2 2>/dev/null || true
}
api="{ $port, $grpc_port }" is_new='tcp flags & (fin|syn|rst|ack) == syn'
read -r -d '' classify <<'AWK' || true
source connections.awk
AWK
# has_connection WORDS [FILTER PORT]: WORDS is a pattern of what connections.awk prints, by default
# for oned's ports. Each poll is downtime, so it reads the connections once.
has_connection() {
  local filter=${2:-sport = :$port or dport = :$port or sport = :$grpc_port or dport = :$grpc_port}
  [[ $(ss -Htni state established state syn-recv "$filter" |
    awk -v port="${3:-$port}" -v grpc_port="$grpc_port" -v servers="$servers" "$classify") =~ $1 ]]
}
# The successor asks for this server's vote within a second, which systemd's clean-up can outlast.
# If that call is dropped instead of refused, the election takes a second longer.
end_before_election() {
  end_keeper
  if kill_and_wait 100; then
    drop_vips
    remove_block
  fi
  end_at_once
}

is_spooler_expected=no
if [ -e $spooler_expected ]; then
  is_spooler_expected=$changes_leader
  rm -f $spooler_expected
fi
needs_spooler() { [ "$is_spooler_expected" = yes ] && [ -n "$(oned_processes)" ]; }

if ! tell_spooler commit && needs_spooler; then refuse_without_spooler; fi
mask_unit
trap remove_block EXIT
remove_block
nft 'add table inet onebaton_cut
  add chain inet onebaton_cut input { type filter hook input priority -10; }
  add rule inet onebaton_cut input iifname "lo" accept' 2>/dev/null || true
if [ "$changes_leader" = yes ]; then
  drop "ip daddr { ${vips// /, } } tcp dport != $api $is_new" "$others"
  drain_services "$services_drain_s"
fi
drop "tcp dport $api $is_new" "$connections"
# At most half of the drain: a connection that is never used would be waited for too.
for _ in $(seq $((drain_polls / 2))); do
  sleep "$pause_s"
  has_connection connecting || break
done
drop "tcp dport $api tcp flags & psh == psh" "$requests"
# Ends when two polls in a row find nothing: between two records a follower has nothing to confirm.
quiet=0 awaited='waiting|confirming|grpc'
for try in $(seq "$looks"); do
  [ "$try" -le "$drain_polls" ] || awaited=waiting
  if has_connection "$awaited"; then
    quiet=0
  else
    quiet=$((quiet + 1))
    [ "$quiet" -lt 2 ] || break
  fi
  sleep "$pause_s"
done
# A committed spooler that is only slow still holds the drivers, whoever kills oned.
if ! tell_spooler kill && has_no_armed_spooler && needs_spooler; then
  if retired; then systemctl enable --quiet "$unit"; fi
  unmask_unit
  refuse_without_spooler
fi
"$ending"
