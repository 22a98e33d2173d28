# shellcheck shell=bash
# Load the packed dump on standard input into a new database. gzip fails if it is cut short.
: "${target:?}"
source places.sh

take_turn
create "$target"
# The client would print a failed statement, with its data.
gzip -d | sql "$target" 2>&1 >/dev/null | sed -unE 's/^(ERROR .{0,500}).*/\1/p' >&2
