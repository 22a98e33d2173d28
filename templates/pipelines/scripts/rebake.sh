#!/usr/bin/env bash
# Bakes an image. If a package in it is newer than on the nodes, a pull request proposes the rollout:
# it lists these packages, and shows the plan.
#
# All packages are listed in a file beside the configuration. The pull request changes that file.
#
# ONEBATON_CONFIG  the cluster's configuration
# ONEBATON_ZONE    name of the zone
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=logged.sh
. "$(dirname "$0")/logged.sh"

here=$(dirname "$0") packages=${ONEBATON_CONFIG%.*}.packages
status=0
rebake() { exec onebaton rebake --plain --packages "$packages" > newer.txt; }
logged /dev/null rebake || status=$?
cat newer.txt
case $status in
  0) exit 0 ;;
  3) ;; # Newer packages exist.
  *) exit "$status" ;;
esac
changed=$(git status --porcelain -- "$packages")
if [ -z "$changed" ]; then
  echo "these packages were merged, but the nodes do not run them: resume that rollout, or"
  echo "open another pull request for this cluster"
  exit 3
fi
# If planning fails, plan.md contains the reason.
logged /dev/null bash "$here/plan.sh" || true
if "$is_cancelled"; then exit 130; fi
{
  printf '~~~~text\n%s\n~~~~\n\n' "$(head -c 10000 newer.txt)"
  head -c 50000 plan.md
} > proposal.md
bash "$here/propose.sh" \
  "onebaton-rebake-$ONEBATON_ZONE" "Newer packages for zone $ONEBATON_ZONE" proposal.md "$packages"
