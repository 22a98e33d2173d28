# shellcheck shell=bash

# cron starts its jobs at the full minute. Around that time, a move could skip a run or repeat it.
avoid_full_minute() {
  local second
  while second=$(date +%-S); ((second < 3 || second > 50)); do sleep 0.5; done
}
