#!/usr/bin/env bash
# Bakes an image. If its packages or onebaton's own files are newer than in the locked image, a pull
# request changes the lock file, and shows the plan.
#
# A repository without a lock file first gets that of the running image: a revert returns to it.
#
# ONEBATON_CONFIG  the cluster's configuration
# ONEBATON_ZONE    name of the zone
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=logged.sh
. "$(dirname "$0")/logged.sh"
# shellcheck source-path=SCRIPTDIR source=lock.sh
. "$(dirname "$0")/lock.sh"

here=$(dirname "$0")
tracked=$(git --literal-pathspecs ls-files -- "$lock")
# With image.channel there is no lock file, and that command refuses.
if [ -z "$tracked" ] && logged /dev/null onebaton images lock --plain; then
  propose_lock
  echo "$lock is proposed first. After its merge, this job proposes newer packages."
  exit 0
fi

status=0
rebake() { exec onebaton rebake --plain > newer.txt; }
logged /dev/null rebake || status=$?
cat newer.txt
# 3: there is a newer image than the nodes run.
if [ "$status" -ne 3 ]; then
  exit "$status"
elif [ -z "$tracked" ]; then
  echo "nothing is proposed without $lock: see above. With image.channel, promote the new image."
  exit 3
elif ! is_lock_changed; then
  echo "this image was merged, but the nodes do not run it: resume that rollout, or"
  echo "open another pull request for this cluster"
  exit 3
fi
# If planning fails, plan.md contains the reason.
logged /dev/null bash "$here/plan.sh" || true
if "$is_cancelled"; then exit 130; fi
{
  head -c 50000 plan.md
  printf '\n\n<details><summary>Output of the rebake</summary>\n\n'
  printf '~~~~text\n%s\n~~~~\n\n</details>\n' "$(head -c 10000 newer.txt)"
} > proposal.md
bash "$here/propose.sh" \
  "onebaton-rebake-$ONEBATON_ZONE" "Newer image for zone $ONEBATON_ZONE" proposal.md "$lock"
