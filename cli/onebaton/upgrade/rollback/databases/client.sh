# shellcheck shell=bash
# Run the statements on standard input on one of an old server's databases.
: "${place:?}"
: "${mode:?}"  # query or write
source ../../../machines/node/service/unit.sh
source places.sh

[ "$mode" = query ] || require_no_oned
use "$place"
if uses_sqlite; then sqlite "$mode"; else sql --unbuffered "$chosen"; fi
