#!/bin/sh
# Replaces each of oned's drivers by one that starts, and fails every action.
# A driver that cannot be executed would make oned fork until the machine has no memory left.
set -eu

cat >/usr/local/bin/broken-driver <<'DRIVER'
#!/bin/sh
while read -r action id _; do
    case $action in
        INIT) echo 'INIT SUCCESS - -' ;;
        FINALIZE) exit ;;
        *) echo "$action FAILURE $id the driver is broken" ;;
    esac
done
DRIVER
chmod 0755 /usr/local/bin/broken-driver
for driver in /usr/lib/one/mads/one_*; do
    case $driver in *.rb) ;; *) ln -sf /usr/local/bin/broken-driver "$driver" ;; esac
done
pkill -f '/usr/lib/one/mads/one_.*[.]rb' || true
