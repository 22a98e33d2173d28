# shellcheck shell=bash
# Install the oned.conf from standard input (base64) and start oned; prints ms=… to its answer.
# The unit is not enabled: a restart of the node would remove the fence and start oned without it.
: "${port:?}" "${timeout_ms:?}"
source ../../machines/node/service/unit.sh

conf=/etc/one/oned.conf
read -r text
[ -e $conf.onebaton-rehearsal ] || cp -p $conf $conf.onebaton-rehearsal
umask 077
base64 -d <<< "$text" > $conf.new
chown root:oneadmin $conf.new
chmod 0640 $conf.new
mv -f $conf.new $conf
start_and_wait "$port" "$timeout_ms"
