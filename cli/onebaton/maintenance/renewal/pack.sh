# shellcheck shell=bash
# Print an archive of the certificates, keys and links below some paths, and of further files.
: "${searched?}" "${named?}"  # a line each
cd / || exit
{
  while IFS= read -r path; do
    [[ -e $path || -L $path ]] || continue
    find "./${path#/}" -xdev -type l -print0
    find "./${path#/}" -xdev -type f -size -256k -print0 |
      xargs -0 -r grep -l -Z -I -E '^-----BEGIN (CERTIFICATE|[A-Z ]*PRIVATE KEY)-' || true
  done <<< "$searched" | cut -z -c 3-
  while IFS= read -r path; do
    [ ! -f "$path" ] || printf '%s\0' "${path#/}"
  done <<< "$named"
} | sort -z -u | tar -c -f - --hard-dereference --null --verbatim-files-from -T -
