# shellcheck shell=bash
# Print the state of a waiting server (waiting.sh) once it has started, or after some seconds.
# A second line is the last failure of a driver, if an attempt had one.
: "${seconds:?}"
source waiting.sh

for _ in $(seq $((seconds * 10))); do
  { read -r state < $waiting/state; } 2>/dev/null && [ "$state" = starting ] || break
  sleep 0.1
done
state=$(waiting_state)
echo "$state"
tail -n 1 $waiting/failures 2>/dev/null || true
