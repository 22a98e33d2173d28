# shellcheck shell=bash
# Note that a rehearsal runs on this node, before it changes anything. Exits with 97 if oned runs.
: "${copy:?}"
source ../unit.sh

if oned_runs; then exit 97; fi
mkdir -p /var/lib/onebaton
echo "$copy" > /var/lib/onebaton/rehearsal
