# shellcheck shell=bash

# A rehearsal's node gets no shared storage, and none of the operator's services is started there.
is_isolated() { [ -e /etc/onebaton/isolation.nft ]; }
