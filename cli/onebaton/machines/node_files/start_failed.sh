# shellcheck shell=bash
# Start the baked units again that have failed: at the first boot, a node has no secrets yet.
: "${units:?}"  # a line each
source isolated.sh

! is_isolated || exit 0
while IFS= read -r unit; do
  systemctl is-failed --quiet -- "$unit" || continue
  systemctl reset-failed -- "$unit"
  # The checks before the hand-over report a unit that fails again.
  timeout $((30 * ${DEADLINE_FACTOR:-1})) systemctl start -- "$unit" </dev/null || true
done <<< "$units"
