# shellcheck shell=bash
# The cluster's lock file, which names its image. Source this file.
#
# ONEBATON_CONFIG  the cluster's configuration
# ONEBATON_ZONE    name of the zone

config_name=${ONEBATON_CONFIG##*/}
lock=${ONEBATON_CONFIG%"$config_name"}${config_name%.*}.lock

# Whether git tracks the file, and the checkout has another content.
is_lock_changed() { [ -n "$(git --literal-pathspecs diff --name-only -- "$lock")" ]; }

# Opens a pull request with a lock file that names the image which the nodes run.
propose_lock() {
  printf '%s\n\n%s\n' \
    "This lock file names the image that the nodes of zone $ONEBATON_ZONE run, so merging it replaces no node." \
    'Merge it before the next change of the image, so that a revert of that change returns to this image.' \
    > proposal.md
  bash "$(dirname "${BASH_SOURCE[0]}")/propose.sh" \
    "onebaton-lock-$ONEBATON_ZONE" "Lock the image that zone $ONEBATON_ZONE runs" proposal.md "$lock"
}
