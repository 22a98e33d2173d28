#!/bin/sh
# Builds /srv/guest/kernel and /srv/guest/ramdisk: Debian's Linux, and a guest that configures its
# network from its context, describes its hardware on port 7, and reports to OneGate every REPORT_S
# seconds: a rising number, how many reports have failed, and READY after a connection to port 8.
set -eu

scratch=$(mktemp -d)
cd "$scratch"
apt-get download -q "$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends/ { print $2 }')"
dpkg-deb --extract linux-image-*.deb package
release=$(ls package/lib/modules)
depmod --basedir package "$release"

mkdir -p /srv/guest root/bin root/dev root/mnt root/sys
cp package/boot/vmlinuz-* /srv/guest/kernel
cp /bin/busybox root/bin
modprobe --dirname package --set-version "$release" --show-depends --all \
    virtio_pci virtio_net virtio_blk virtio_scsi ata_piix sr_mod isofs | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' |
    while read -r module; do
        cp "$module" root
        echo "/${module##*/}" >>root/modules
    done

cat >root/init <<'INIT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs none /dev
mount -t sysfs none /sys
for module in $(cat /modules); do insmod "$module"; done
until mount -r -t iso9660 /dev/sr0 /mnt; do sleep 1; done
. /mnt/context.sh
ifconfig eth0 "$ETH0_IP" netmask 255.255.255.0 up
{
    cat /sys/class/dmi/id/product_name /sys/class/net/eth0/address /mnt/first-boot.sh
    for device in /sys/class/net/eth0 /sys/class/net/eth0/queues/* /sys/block/*; do readlink -f "$device"; done
    head -c 1048576 /dev/vda | md5sum
} >/hardware 2>/dev/null
while true; do nc -l -p 7 </hardware; done &
[ -e /mnt/token.txt ] || wait
gate=${ONEGATE_ENDPOINT#http://}
touch /failed /ready
{ nc -l -p 8 </dev/null; echo READY=YES >/ready; } &
count=0
while sleep "${REPORT_S:-5}"; do
    count=$((count + 1))
    { timeout 60 nc "${gate%:*}" "${gate#*:}" -e /report "$count" || echo "$count" >>/failed; } &
done
INIT
cat >root/report <<'REPORT'
#!/bin/busybox sh
. /mnt/context.sh
body=$(printf 'HEARTBEAT=%s\nFAILED=%s\n' "$1" "$(wc -l </failed)"; cat /ready)
printf 'PUT /vm HTTP/1.0\r\nHost: gate\r\nContent-Length: %s\r\nX-ONEGATE-TOKEN: %s\r\nX-ONEGATE-VMID: %s\r\n\r\n%s' \
    "${#body}" "$(cat /mnt/token.txt)" "$VMID" "$body"
read -r _ status _
cat >/dev/null
[ "$status" = 200 ]
REPORT
chmod 0755 root/init root/report
(cd root && find . | cpio --quiet --create --format newc | gzip >/srv/guest/ramdisk)
cd /
rm -r "$scratch"
