# shellcheck shell=bash
# On an old server: start its oned on a copy of the converted database, and read objects through its
# API. Each line of standard input is a system.multicall. Prints a line for each, with a digit for each
# of its calls: 1 for success.
#
# This oned is fenced by its configuration, as the machine may be a hypervisor and so cannot get a
# firewall. It listens on loopback, and has no Raft, no hooks, and drivers that do nothing.
: "${start_s:?}"
source scratch.sh
source ../../../machines/node/access/xmlrpc.sh

begin_scratch "$scratch"
cat > $home/requests
copy_converted
mkdir -p $home/etc $home/var/{lock,vms,.one}
cp -L /var/lib/one/.one/one_{auth,key} $home/var/.one/ 2>/dev/null || true
ln -s /usr/lib/one $home/lib
ln -s /usr/share/one $home/share
ln -s /var/lib/one/remotes $home/var/remotes
# Under another name, it is not taken for the server's own oned.
ln -s "$(command -v oned)" $home/trial-oned

own_port=12633
while [ -n "$(ss -Htan "sport = :$own_port or sport = :$((own_port + 1))")" ]; do own_port=$((own_port + 2)); done
printf 'read -r _; echo "INIT SUCCESS -"; exec cat >/dev/null\n' > $home/driver
backend="BACKEND = \"mysql\", SERVER = \"localhost\", PORT = 0, USER = \"onebaton_trial\",
  PASSWD = \"$password\", DB_NAME = \"$scratch\"${encoding:+, ENCODING = \"$encoding\"}"
if uses_sqlite; then backend='BACKEND = "sqlite"'; fi
{
  cat <<CONF
DB = [ $backend ]
LOG = [ SYSTEM = "file", DEBUG_LEVEL = 1 ]
PORT = $own_port
GRPC_PORT = $((own_port + 1))
LISTEN_ADDRESS = "127.0.0.1"
GRPC_LISTEN_ADDRESS = "127.0.0.1"
HOSTNAME = "localhost"
SESSION_EXPIRATION_TIME = 900
FEDERATION = [ MODE = "STANDALONE", ZONE_ID = 0, SERVER_ID = -1, MASTER_ONED = "" ]
CONF
  for kind in IM TM HM DATASTORE MARKET IPAM SCHED; do
    echo "${kind}_MAD = [ NAME = \"monitord\", EXECUTABLE = \"/bin/sh\", ARGUMENTS = \"$home/driver\" ]"
  done
  section /etc/one/oned.conf 'RAFT|QUOTA_VM_ATTRIBUTE|[A-Z]+_MAD_CONF|[A-Z]+_ENCRYPTED_ATTR'
} > $home/etc/oned.conf
chown -R -h oneadmin: $home

setsid setpriv --reuid oneadmin --regid oneadmin --init-groups env HOME=$home/var ONE_LOCATION=$home \
  ONE_AUTH=$home/var/.one/one_auth $home/trial-oned -f </dev/null &> $home/out 9>&- &
server=$!
disown
trap 'kill -KILL -- -$server 2>/dev/null || true; end_scratch' EXIT
deadline=$((SECONDS + start_s))
until [ -n "$(ss -Hltn "sport = :$own_port")" ]; do
  kill -0 $server 2>/dev/null && [ $SECONDS -lt $deadline ] ||
    refuse trial-not-started "the old oned on {host} does not start on the converted database" \
      "Nothing was stopped. Fix the cause, or roll back with --discard-writes." \
      "$(tail -q -n 2 $home/var/oned.log $home/out 2>/dev/null | cut -c 1-200 || true)"
  sleep 0.2
done

# send REQUEST SECONDS: print the digits, and a full stop if the answer is complete.
send() {
  open_api 127.0.0.1 $own_port
  post_call "$1"
  timeout "$2" grep -a -o -E '<boolean>[01]|<name>faultCode|</methodResponse>' <&"$api" |
    sed 's,<name>.*,0,; s,</method.*,.,' | tr -d -c 01.
}
while IFS= read -r request; do
  # Now and then oned closes a connection without an answer, or leaves it open without one.
  for limit_s in $((start_s / 20)) $((start_s / 5)) "$start_s" "$start_s"; do
    answer=$(send "$request" "$limit_s") || true
    [[ $answer != *. ]] || break
  done
  echo "${answer%.}"
done < $home/requests
