# shellcheck shell=bash
# Print a spool: a kind and its fields a line. A result may quote a secret.
: "${id:?}"

# This comes first: once the spooler has ended, the files are complete.
[ ! -d "/run/onebaton-drivers-$id" ] || echo running
[ ! -p "/run/onebaton-drivers-$id/commands" ] || echo armed
cd "/var/lib/onebaton/drivers/$id" 2>/dev/null && [ -e operations ] || exit 0
echo listed
cat operations
# The last line may be incomplete.
[ ! -e results ] || head -n "$(wc -l < results)" results | sed 's/^/line\t/'
