#!/bin/sh
# Makes an image of a release whose scheduler packs VMs, and in which one method does the opposite
# of its name. onebaton knows nothing about either.
set -eu

perl -0pi -e 's/^(DEFAULT_SCHED *= *\[\s*POLICY *=) 1/$1 0/m or die "no default policy\n"' \
    /etc/one/schedulers/rank.conf
perl -0777 -pi -e 's/one\.cluster\.(add|del)d/"one.cluster." . ($1 eq "add" ? "del" : "add") . "d"/ge or die "no method\n"' \
    /usr/bin/oned
