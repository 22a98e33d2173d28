#!/usr/bin/env bash
# Bakes and rehearses if that is needed, and plans.
# Writes the plan to plan.json and its comment to plan.md.
#
# ONEBATON_ZONE      name of the zone; identifies the comment
# ONEBATON_BAKE      false: do not bake
# ONEBATON_REHEARSE  false: do not rehearse
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=logged.sh
. "$(dirname "$0")/logged.sh"

rm -f plan.json plan.md plan.log
status=0 options=()
[ "${ONEBATON_BAKE:-}" = false ] || options+=(--bake)
[ "${ONEBATON_REHEARSE:-}" = false ] || options+=(--rehearse)
logged plan.log onebaton plan --plain --out plan.json --markdown plan.md "${options[@]}" ||
  status=$?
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
