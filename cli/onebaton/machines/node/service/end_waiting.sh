# shellcheck shell=bash
# Stop and mask oned if it is a waiting server.
: "${vips:?}"
source unit.sh

if [ -d $waiting ]; then
  mask_unit
  end_at_once
fi
