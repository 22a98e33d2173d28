# shellcheck shell=bash
# Print an archive of those of the files and directories that exist. Reads their paths, a line each.
cd / || exit
while IFS= read -r path; do
  if [ -e "$path" ] || [ -L "$path" ]; then printf '%s\0' "${path#/}"; fi
done | tar -c -f - --sort=name --hard-dereference --one-file-system --warning=no-file-changed \
  --null --verbatim-files-from -T - || [ $? = 1 ]  # 1: a log grew while it was read
