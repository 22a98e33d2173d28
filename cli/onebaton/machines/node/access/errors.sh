# shellcheck shell=bash
# How a script ends with an error for the operator; script_errors.py reads it.
#
#   refuse ID PROBLEM REMEDY [DETAIL…]   continuing would endanger the zone
#   fail   ID PROBLEM REMEDY [DETAIL…]   the work could not be done
#
# {host} stands for this machine's name, and {what} for the script's purpose. A problem without
# {host} is preceded by both. The error is one line, so it also gets through a pipeline or ssh.
end_with() {
  local IFS=$'\t'
  printf '\nonebaton-error\t%s\n' "${*//[$'\t\n']/ }" >&2
  exit 80
}
refuse() { end_with refused "$@"; }
fail() { end_with failed "$@"; }
