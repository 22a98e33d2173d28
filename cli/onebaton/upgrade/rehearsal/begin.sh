# shellcheck shell=bash
# Note that a rehearsal runs on this node, before it changes anything.
: "${copy:?}"
source ../../machines/node/service/unit.sh

require_no_oned
mkdir -p /var/lib/onebaton
echo "$copy" > /var/lib/onebaton/rehearsal
