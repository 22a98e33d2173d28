# shellcheck shell=bash
# Unpack the archive of carried files on standard input, and restart the baked units, which have
# started without them. Does nothing if it is the same archive as last time.
: "${digest:?}"
: "${emptied?}" "${units?}"  # directories that the archive replaces, and units; a line each
: "${origins?}"  # the machines that the files are from, a line each
source isolated.sh

! is_isolated || units=
stamp=/var/lib/onebaton/carried
if [ "$(cat $stamp 2>/dev/null)" = "$digest" ]; then cat >/dev/null; exit; fi
umask 022
cd / || exit
while IFS= read -r directory; do
  [ ! -d "$directory" ] || find "$directory" -mindepth 1 -maxdepth 1 -type l -delete
done <<< "$emptied"
mkdir -p "${stamp%/*}"
tar -x -p -v --quoting-style=literal -f - | sed '\,/$, d' > $stamp.new
# A file was removed if all machines that it may have come from were read again, and none has it.
if [ -s $stamp.origins ] && ! grep -q -v -x -F -e "$origins" $stamp.origins; then
  { grep -v -x -F -f $stamp.new $stamp.files || true; } | while IFS= read -r file; do
    dpkg-query --search "/$file" &>/dev/null || rm -f -- "$file"
  done
fi
mv -f $stamp.new $stamp.files
printf '%s' "$origins" > $stamp.origins
if [ -n "$(ls -A /usr/local/share/ca-certificates 2>/dev/null)" ]; then update-ca-certificates >/dev/null; fi
systemctl daemon-reload
while IFS= read -r unit; do
  [ -n "$unit" ] || continue
  systemctl reset-failed -- "$unit" 2>/dev/null || true
  # The checks before the hand-over report a unit that fails.
  { systemctl enable --quiet -- "$unit" && timeout $((30 * ${DEADLINE_FACTOR:-1})) systemctl restart -- "$unit"; } </dev/null || true
done <<< "$units"
(umask 077; echo "$digest" > $stamp)
