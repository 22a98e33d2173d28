# shellcheck shell=bash
# Print the state of a waiting server (waiting.sh) once it has started, or after some seconds.
: "${seconds:?}"
source waiting.sh

for _ in $(seq $((seconds * 10))); do
  { read -r state < $waiting/state; } 2>/dev/null && [ "$state" = starting ] || break
  sleep 0.1
done
waiting_state
