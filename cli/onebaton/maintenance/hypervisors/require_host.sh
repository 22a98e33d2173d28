# shellcheck shell=bash
# Precedes each script that runs as root. The address is the one that the leader uses, and from
# another network it may lead to another machine.
: "${expected:?}"

if [ "$(uname -n)" != "$expected" ]; then
  echo "from here, its address leads to $(uname -n) instead of $expected" >&2
  exit 1
fi
cd /
