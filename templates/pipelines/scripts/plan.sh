#!/usr/bin/env bash
# Plans the rollout: writes the plan to plan.json and its comment to plan.md.
#
# ONEBATON_ZONE    name of the zone; identifies the comment
set -euo pipefail

rm -f plan.json plan.md plan.log
status=0
onebaton plan --plain --out plan.json --markdown plan.md > plan.log 2>&1 || status=$?
cat plan.log
case $status in
  # 3: changes are pending.
  0 | 3) exit 0 ;;
esac
rm -f plan.json
# A refusal writes its own comment; an earlier failure is reported here.
if [ -s plan.md ]; then
  exit "$status"
fi
{
  printf '<!-- onebaton-plan zone=%s -->\n' "$ONEBATON_ZONE"
  printf '### There is no plan for zone %s (status %d)\n\n' "$ONEBATON_ZONE" "$status"
  printf '~~~~text\n%s\n~~~~\n' "$(tail -c 50000 plan.log)"
} > plan.md
exit "$status"
