#!/usr/bin/env bash
# Runs a command that changes the zone, and reports the result: rollout.sh COMMAND [ARGUMENT…]
#
# report.md is the comment, and report.html is the full report if the run saved one.
# A rollout that waits for an approval (status 3) has not failed.
#
# ONEBATON_CONFIG      the cluster's configuration
# ONEBATON_ZONE        name of the zone; identifies the comment
# ONEBATON_BREAK_LOCK  true: take over the lock of a job that was killed
# RUN_URL              link to this pipeline run
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=logged.sh
. "$(dirname "$0")/logged.sh"
# shellcheck source-path=SCRIPTDIR source=lock.sh
. "$(dirname "$0")/lock.sh"

rm -f report.md report.html report.json before.json rollout.log
newest() { onebaton report last --format json --out "$1" > /dev/null 2>&1 || rm -f "$1"; }

newest before.json
[ "${ONEBATON_BREAK_LOCK:-}" != true ] || set -- "$@" --break-lock
status=0
logged rollout.log onebaton "$@" || status=$?
# A cancelled job has only seconds left, and its report is kept with the state anyway.
"$is_cancelled" || newest report.json

case $status in
  0) outcome="finished" ;;
  3) outcome="is waiting for approval: \`onebaton continue\`" ;;
  4) outcome="was refused; nothing more was changed" ;;
  130) outcome="was cancelled; run the job again to resume" ;;
  *) outcome="failed (status $status)" ;;
esac
{
  printf '<!-- onebaton-report zone=%s -->\n' "$ONEBATON_ZONE"
  # shellcheck disable=SC2016 # the backticks are Markdown
  printf '### `onebaton %s` on zone %s %s\n\n' "$1" "$ONEBATON_ZONE" "$outcome"
  printf '[Full log and report](%s)\n\n' "$RUN_URL"
} > report.md
# A run that was refused before its first step has no report: the newest one is another run's.
if [ -e report.json ] && ! cmp -s before.json report.json; then
  onebaton report last --format html --out report.html > /dev/null
  onebaton report last --format md --out report.body.md > /dev/null
  head -c 55000 report.body.md >> report.md
  rm -f report.body.md
else
  printf '~~~~text\n%s\n~~~~\n' "$(tail -c 20000 rollout.log)" >> report.md
fi
rm -f before.json

# The rollout has written the lock file if the merged commit did not name its image.
pass_lock_on() {
  if [ -n "${GITHUB_OUTPUT:-}" ]; then
    # On GitHub only another job may write to the repository.
    printf 'lock=%s\n' "$(gzip < "$lock" | base64 --wrap 0)" >> "$GITHUB_OUTPUT"
  else
    propose_lock
  fi
}
if [ "$status" -eq 0 ] && ! "$is_cancelled" && is_lock_changed && ! pass_lock_on; then
  printf '\n%s could not be proposed. Run onebaton images lock, and commit the file.\n' "$lock" |
    tee --append report.md
fi
if [ "$status" -eq 3 ]; then
  status=0
fi
exit "$status"
