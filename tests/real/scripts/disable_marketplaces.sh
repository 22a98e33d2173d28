#!/bin/sh
# Stops oned from monitoring the public marketplaces, which would contact the internet.
# An empty APP_ACTIONS would mean the default, which includes "monitor".
set -eu

perl -0pi -e 's/APP_ACTIONS\s*=\s*"monitor"(,\s*PUBLIC\s*=\s*"yes")/APP_ACTIONS = "delete"$1/g
    or die "oned.conf has no public marketplace in the expected form\n"' /etc/one/oned.conf
