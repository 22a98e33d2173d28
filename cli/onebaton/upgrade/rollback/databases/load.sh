# shellcheck shell=bash
# Load the packed dump on standard input into a new database.
: "${target:?}"
source places.sh

take_turn
create "$target"
load_dump "$target"
