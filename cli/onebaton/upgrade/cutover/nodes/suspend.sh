# shellcheck shell=bash
# Suspend the held oned with all that it has started, then remove the fence. A suspended oned is as
# harmless as a fenced one, also if onebaton dies now.
source held.sh

is_suspended() {
  local process
  for process in $(oned_processes); do
    grep -q -E '^State:\s+[TZ]' "$process/status" || return 1
  done
}
for _ in $(seq $((100 * ${DEADLINE_FACTOR:-1}))); do
  said=$(systemctl kill --signal STOP "$unit" 2>&1) || true
  if is_suspended; then lower_fence; exit; fi
  sleep 0.1
done
fail not-suspended "the stand-by on {host} could not be suspended for its checks" \
  "Run the same command again." "it keeps its fence" "${said:-a process of oned has not stopped after SIGSTOP}"
