#!/bin/sh
# A node runs no job until its generation leads.
set -eu

echo "## stopping cron and the operator's timers"
/usr/local/lib/onebaton/switch-jobs stop
