#!/bin/sh
# Lets a test slow down or hold the drivers' calls of virsh, rbd and rsync; see in_use/gates.py.
set -eu

install -d -m 0777 /var/tmp/gates
cat >/usr/local/bin/gate <<'GATE'
#!/bin/bash
name=${0##*/}
line="$name $*"
for gate in /var/tmp/gates/*.pattern; do
    [ -e "$gate" ] && [[ $line =~ $(<"$gate") ]] && mkdir "${gate%.*}.reached" 2>/dev/null || continue
    until [ -s "${gate%.*}.open" ]; do sleep 0.5; done
    [ "$(<"${gate%.*}.open")" != released ] || break
    [ "$(<"${gate%.*}.open")" = before ] || "/usr/bin/$name.direct" "$@" &>/dev/null
    # The driver's script ends here, as it does when it writes to a connection that is gone.
    kill -KILL 0
done
if [ -e /var/tmp/gates/delay ] && [[ $line =~ \ (create|destroy|migrate|(at|de)tach-[a-z]+|clone|copy|export|rm)\  ]]; then
    sleep "$(</var/tmp/gates/delay)"
fi
exec "/usr/bin/$name.direct" "$@"
GATE
chmod 0755 /usr/local/bin/gate
# The drivers search /usr/bin first. virsh is a wrapper already.
mv /usr/bin/virsh /usr/bin/virsh.direct
ln -s /usr/local/bin/gate /usr/bin/virsh
for program in /usr/bin/rbd /usr/bin/rsync; do
    [ -e "$program" ] || continue
    dpkg-divert --rename --divert "$program.direct" "$program"
    ln -s /usr/local/bin/gate "$program"
done
