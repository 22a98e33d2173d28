#!/bin/sh
# Starts a virtual machine called "legacy" without OpenNebula.
set -eu

virsh --connect qemu:///system create /dev/stdin <<'XML'
<domain type="qemu">
  <name>legacy</name>
  <memory unit="MiB">32</memory>
  <os><type>hvm</type></os>
</domain>
XML
