#!/bin/sh
# Starts an LDAP server with the user NAME, whose password is PASSWORD.
set -eu
: "${NAME:?}" "${PASSWORD:?}"

# In a container, the package's own script cannot stop its server.
pkill --signal KILL --exact slapd
mkdir /srv/ldap
cat >/srv/slapd.conf <<'CONF'
include /etc/ldap/schema/core.schema
moduleload back_mdb
database mdb
suffix dc=domain
directory /srv/ldap
CONF
slapadd -f /srv/slapd.conf <<LDIF
dn: dc=domain
objectClass: dcObject
objectClass: organization
o: domain

dn: cn=$NAME,dc=domain
objectClass: person
sn: $NAME
userPassword: $PASSWORD
LDIF
systemd-run --quiet slapd -d 0 -f /srv/slapd.conf
