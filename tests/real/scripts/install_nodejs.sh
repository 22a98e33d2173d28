#!/bin/sh
# Debian's Node.js and nodejs-doc, which conflicts with the Node.js of 7.4.
set -eu
export DEBIAN_FRONTEND=noninteractive
version=$(apt-cache madison nodejs-doc | awk 'NR == 1 { print $3 }')
apt-get install -q -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
    --allow-downgrades "nodejs=$version" nodejs-doc </dev/null
apt-mark auto nodejs nodejs-doc
