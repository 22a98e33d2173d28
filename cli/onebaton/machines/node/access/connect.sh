# shellcheck shell=bash
# Tests a TCP port. This file also works in sh.

# can_connect SECONDS HOST PORT. The reason for a failure goes to standard error, in English.
can_connect() {
  # shellcheck disable=SC2016 # for the inner shell
  LC_ALL=C timeout "$1" bash -c ': < "/dev/tcp/$0/$1"' "$2" "$3"
}
