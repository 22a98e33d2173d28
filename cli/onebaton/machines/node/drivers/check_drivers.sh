# shellcheck shell=bash
# Read what `for_each_host` reads. Print the id of each host that lacks this front-end's drivers, a
# tab, and the reason.
: "${timeout_s:?}"
source agents.sh

check() {
  local output
  if ! output=$(copy_drivers "$timeout_s" "$3" --dry-run --itemize-changes 2>&1); then
    printf '%s\t%s\n' "$1" "$(head -n 1 <<< "${output:-it does not answer}")"
  elif output=$(grep -c '^<f' <<< "$output"); then
    printf '%s\tfiles of its drivers that differ: %s\n' "$1" "$output"
  fi
}
for_each_host check
