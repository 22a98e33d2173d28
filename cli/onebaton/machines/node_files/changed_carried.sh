# shellcheck shell=bash
# Print the files that unpack_carried.sh would replace or remove, and that were changed since it
# last ran. Reads the names in its archive, a line each.
: "${digest:?}"
stamp=/var/lib/onebaton/carried
names=$(cat)
[ -e $stamp ] && [ "$(< $stamp)" != "$digest" ] || exit 0
cd / || exit
{ echo "$names"; cat $stamp.files 2>/dev/null || true; } | sort -u | sed '/^$/ d; s,^,./,' |
  { xargs -r -d '\n' sh -c 'find "$@" -maxdepth 0 -type f -cnewer "$0"' $stamp 2>/dev/null || true; } | cut -c 3-
