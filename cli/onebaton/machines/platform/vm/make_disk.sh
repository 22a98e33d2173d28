# shellcheck shell=bash
# Builds a disk that boots with BIOS and UEFI. Needs no mount or device: mke2fs copies the files.
: "${tree:?}" "${disk:?}"
source choose_kernel.sh
work=$(mktemp -d "$disk.XXXXXX")
trap 'rm -rf "$work"' EXIT
kernel=$(choose_kernel "$tree")
initrd=$tree/boot/initrd.img-${kernel##*/vmlinuz-}
boot_mib=$(($(du -cm "$kernel" "$initrd" | tail -n 1 | cut -f 1) + 40))
# The node grows it to its disk.
root_mib=$(($(du -smx "$tree" | cut -f 1) * 6 / 5 + 256))
options="root=LABEL=onebaton-root rw console=tty0 console=ttyS0 net.ifnames=0 quiet"

truncate -s "${boot_mib}M" "$work/boot"
mkfs.vfat -n ONEBATON "$work/boot" >/dev/null
cat >"$work/syslinux.cfg" <<END
DEFAULT linux
LABEL linux
  LINUX /vmlinuz
  INITRD /initrd
  APPEND $options
END
printf '%s\n' 'title onebaton' 'linux /vmlinuz' 'initrd /initrd' "options $options" \
    >"$work/linux.conf"
export MTOOLS_SKIP_CHECK=1
mmd -i "$work/boot" ::/EFI ::/EFI/BOOT ::/loader ::/loader/entries
mcopy -i "$work/boot" "$kernel" ::/vmlinuz
mcopy -i "$work/boot" "$initrd" ::/initrd
mcopy -i "$work/boot" "$work/syslinux.cfg" ::/
mcopy -i "$work/boot" "$work/linux.conf" ::/loader/entries/
mcopy -i "$work/boot" /usr/lib/systemd/boot/efi/systemd-bootx64.efi ::/EFI/BOOT/BOOTX64.EFI
syslinux --install "$work/boot"

truncate -s "$((boot_mib + root_mib + 2))M" "$work/disk"
# The second type is "root (x86-64)", by which systemd-repart finds the partition.
sfdisk --quiet "$work/disk" <<END
label: gpt
start=1MiB, size=${boot_mib}MiB, type=uefi, attrs=LegacyBIOSBootable
start=$((boot_mib + 1))MiB, size=${root_mib}MiB, type=4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709
END
dd if=/usr/lib/syslinux/mbr/gptmbr.bin of="$work/disk" bs=440 count=1 conv=notrunc status=none
dd if="$work/boot" of="$work/disk" bs=1M seek=1 conv=notrunc,sparse status=none
mke2fs -q -F -t ext4 -L onebaton-root -m 1 -E "offset=$(((boot_mib + 1) * 1048576))" \
    -d "$tree" "$work/disk" "${root_mib}M"

# A container runtime mounts its own files at these paths, so that no script of the bake can write
# them. It also leaves marks by which programs would take the machine for a container.
cd "$work" || exit
printf '%s\t%s\n' 127.0.0.1 localhost ::1 'localhost ip6-localhost ip6-loopback' \
    ff02::1 ip6-allnodes ff02::2 ip6-allrouters >hosts
echo localhost >hostname
: >resolv.conf
chmod 0644 hosts hostname resolv.conf
{
    printf 'rm %s\n' /run/.containerenv /.dockerenv
    printf '%s\n' 'rmdir /packer-files' 'cd /etc'
    for file in hosts hostname resolv.conf; do
        [ -L "$tree/etc/$file" ] || printf '%s\n' "rm $file" "write $file $file"
    done
} | debugfs -w -f - "disk?offset=$(((boot_mib + 1) * 1048576))" >/dev/null 2>&1
# debugfs does not fail if a command does.
debugfs -R 'cat /etc/hosts' "disk?offset=$(((boot_mib + 1) * 1048576))" 2>/dev/null | cmp - hosts

# Not compressed: QEMU before 5.1 cannot read zstd, and zlib slows both the bake and the boot.
qemu-img convert -O qcow2 "$work/disk" "$work/qcow2"
mv "$work/qcow2" "$disk"
