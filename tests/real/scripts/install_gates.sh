#!/bin/sh
# Lets a test slow down, hold and count the drivers' commands on a host; see in_use/gates.py.
set -eu

install -d -m 0777 /var/tmp/gates
install -m 0666 /dev/null /var/tmp/gates/commands
cat >/usr/local/bin/gate <<'GATE'
#!/bin/bash
name=${0##*/}
line="$name $*"
printf '%s\n' "$line" >>/var/tmp/gates/commands
for gate in /var/tmp/gates/*.pattern; do
    IFS= read -r pattern 2>/dev/null <"$gate" && [[ $line =~ $pattern ]] && mkdir "${gate%.*}.reached" 2>/dev/null || continue
    until [ -s "${gate%.*}.open" ]; do sleep 1; done
    [ "$(<"${gate%.*}.open")" != released ] || break
    [ "$(<"${gate%.*}.open")" != failing ] || { echo 'the storage has failed' >&2; exit 1; }
    [ "$(<"${gate%.*}.open")" = before ] || "/usr/bin/$name.direct" "$@" &>/dev/null
    # The driver's script ends here, as it does when it writes to a connection that is gone.
    kill -KILL 0
done
if [ -e /var/tmp/gates/delay ] && [[ $name =~ virsh|rbd && $line =~ \ (create|destroy|migrate|(at|de)tach-[a-z]+|clone|copy|export|rm)\  ]]; then
    sleep "$(</var/tmp/gates/delay)"
fi
exec "/usr/bin/$name.direct" "$@"
GATE
chmod 0755 /usr/local/bin/gate
# The drivers search /usr/bin first. virsh is a wrapper already.
mv /usr/bin/virsh /usr/bin/virsh.direct
ln -s /usr/local/bin/gate /usr/bin/virsh
for program in /usr/bin/dd /usr/bin/qemu-img /usr/bin/rbd /usr/bin/rsync /usr/bin/tar; do
    [ -e "$program" ] || continue
    dpkg-divert --rename --divert "$program.direct" "$program"
    ln -s /usr/local/bin/gate "$program"
done

# Each held command keeps one of the leader's ssh sessions open. The default key exchange is slow.
printf 'MaxSessions 100\nMaxStartups 100\nKexAlgorithms curve25519-sha256\n' >/etc/ssh/sshd_config.d/gates.conf
systemctl restart ssh.service
