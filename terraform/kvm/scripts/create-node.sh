#!/bin/sh
# Boots one node. Safe to rerun after an interruption: it first removes an earlier run's leftovers,
# and cleans up after itself on failure.
set -eu

virsh() { command virsh --quiet --connect "$HOST" "$@"; }
labels=urn:onebaton:node

if left=$(virsh domuuid "$NODE" 2>/dev/null); then
    if ! virsh metadata "$NODE" "$labels" 2>/dev/null | grep -q "cluster=[\"']${CLUSTER}[\"']"; then
        echo "a machine named $NODE exists on $HOST and is not this zone's" >&2
        exit 1
    fi
    INSTANCE=$left sh scripts/remove-node.sh
fi

disk=$NODE-$INSTANCE.qcow2
seed=$NODE-$INSTANCE.seed
files=$(mktemp -d)
made=
finish() {
    status=$?
    rm -rf "$files"
    if [ "$status" -ne 0 ]; then
        [ -z "$made" ] || virsh undefine "$INSTANCE" || true
        for volume in "$disk" "$seed"; do
            virsh vol-delete --pool "$POOL" "$volume" 2>/dev/null || true
        done
    fi
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

# Where cloud-init looks for it: a small disk with this label.
printf 'instance-id: %s\n' "$INSTANCE" >"$files/meta-data"
printf '%s' "$USER_DATA" >"$files/user-data"
printf '%s' "$NETWORK_DATA" >"$files/network-config"
/usr/sbin/mkfs.vfat -n CIDATA -C "$files/seed" 1024 >/dev/null
mcopy -i "$files/seed" "$files/meta-data" "$files/user-data" "$files/network-config" ::/

# The whole image for each node: then nothing on a host is needed by several machines.
virsh vol-create-as "$POOL" "$disk" 1M --format qcow2
virsh vol-upload --pool "$POOL" "$disk" "$IMAGE"
virsh vol-create-as "$POOL" "$seed" 1M --format raw
virsh vol-upload --pool "$POOL" "$seed" "$files/seed"
virsh vol-resize --pool "$POOL" "$disk" "${DISK_GIB}G"

cat >"$files/domain" <<END
<domain type='$TYPE'>
  <name>$NODE</name>
  <uuid>$INSTANCE</uuid>
  <title>OpenNebula front-end of $CLUSTER, generation $GENERATION</title>
  <metadata>
    <o:node xmlns:o='$labels' cluster='$CLUSTER' name='$NODE' instance='$INSTANCE'/>
  </metadata>
  <memory unit='MiB'>$MEMORY_MIB</memory>
  <vcpu>$VCPUS</vcpu>
  <os><type arch='x86_64' machine='q35'>hvm</type></os>
  <features><acpi/></features>
  <cpu mode='$PROCESSOR'/>
  <devices>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2' discard='unmap'/>
      <source file='$(virsh vol-path --pool "$POOL" "$disk")'/>
      <target dev='vda' bus='virtio'/>
    </disk>
    <disk type='file' device='disk'>
      <driver name='qemu' type='raw'/>
      <source file='$(virsh vol-path --pool "$POOL" "$seed")'/>
      <target dev='vdb' bus='virtio'/>
      <readonly/>
    </disk>
    <interface type='$CONNECTION'>
      <source $CONNECTION='$SOURCE'/>
      <model type='virtio'/>
      <rom enabled='no'/>
    </interface>
    <channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>
    <serial type='pty'/>
    <console type='pty'/>
    <rng model='virtio'><backend model='random'>/dev/urandom</backend></rng>
  </devices>
</domain>
END
virsh define "$files/domain"
made=yes
virsh autostart "$INSTANCE"
virsh start "$INSTANCE"
