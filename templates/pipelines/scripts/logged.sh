# shellcheck shell=bash
# Runs a command so that it can finish its step when the job is cancelled.
#
# GitHub signals only the job's script, and GitLab its whole process group. Either way the command
# gets SIGTERM, which onebaton takes as one request to stop however often it comes.

is_cancelled=false
running=''
pass_on() {
  is_cancelled=true
  [ -z "$running" ] || kill -TERM "$running" 2> /dev/null || true
}
trap pass_on INT TERM HUP

# A signal ends `wait` early, while the process still runs.
wait_for_end() {
  while kill -0 "$1" 2> /dev/null; do wait "$1" || true; done
}

# logged FILE COMMAND…: shows the command's output, and copies it to the file. Returns the command's
# status. After a cancellation it starts nothing, and returns 130.
logged() {
  local file=$1 output copying status=0
  shift
  : > "$file"
  if "$is_cancelled"; then return 130; fi
  exec {output}> >(trap '' INT TERM HUP PIPE && exec tee "$file")
  copying=$!
  "$@" >&"$output" 2>&1 &
  running=$!
  exec {output}>&-
  if "$is_cancelled"; then pass_on; fi
  wait_for_end "$running"
  wait "$running" || status=$?
  running=''
  wait_for_end "$copying"
  return "$status"
}
