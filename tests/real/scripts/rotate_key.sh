#!/bin/sh
# Replaces oneadmin's ssh key, and prints the new public key.
set -eu

cd /var/lib/one/.ssh
rm id_rsa id_rsa.pub
runuser -u oneadmin -- ssh-keygen -q -t rsa -b 2048 -N '' -C oneadmin -f id_rsa </dev/null
cat id_rsa.pub
