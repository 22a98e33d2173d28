#!/bin/sh
# Prints the XML of all of libvirt's domains, and the firewall chains of their interfaces.
set -eu

echo '<host>'
for domain in $(/usr/bin/virsh.real list --all --name </dev/null); do
    /usr/bin/virsh.real dumpxml "$domain" </dev/null
done
iptables --list-rules | sed -n 's,^-N \(one-.*\),<chain>\1</chain>,p'
echo '</host>'
