# shellcheck shell=bash
# On a clone's node: replace the drivers of hosts and storage by the program on standard input, and
# let OneFlow and OneGate listen beyond the loopback.
program=/usr/local/lib/onebaton/simulator
install -D -m 0755 /dev/stdin $program
install -d -m 0755 /usr/lib/one/mads
for driver in one_vmm_exec one_im_ssh one_tm one_datastore; do
  ln -s -f $program /usr/lib/one/mads/$driver
done
for file in /etc/one/one{flow,gate}-server.conf; do
  [ ! -e "$file" ] || sed -i -E 's/^( *:(host|bind): *)127\.0\.0\.1/\10.0.0.0/' "$file"
done
