#!/bin/sh
# Front-end settings for a cloud in use. LDAP is the directory server's address.
set -eu
: "${LDAP:?}"

sed -i "0,/:host: localhost/s//:host: $LDAP/" /etc/one/auth/ldap_auth.conf
# As the packaged driver for KVM, the one for emulation runs several actions on a host at a time.
sed -i 's/"-t 15 -r 0 kvm"/"-t 15 -r 0 kvm -p"/' /etc/one/oned.conf
# The agent would report a domain as running after its end, which ends a resume that a test holds.
sed -i 's/^:times_missing:.*/:times_missing: 0/' /var/lib/one/remotes/etc/im/*/probe_db.conf
