#!/bin/sh
# OpenNebula's drivers have the lowest priority. A front-end has a processor to spare for them, and the
# lab has none: a login of OneGate would take 20 s, and those that wait would use up oned's connections.
set -eu

perl -0pi -e 's/^(function execute_mad\n\{\n)/$1    case \$0 in *one_auth_mad) PRIORITY=0 ;; esac\n/m
    or die "madcommon.sh has no launcher in the expected form\n"' /usr/lib/one/mads/madcommon.sh
