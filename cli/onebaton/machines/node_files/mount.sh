# shellcheck shell=bash
# Mount file systems, now and at each boot. Reads lines of fstab(5), whose options may hold a
# password. Those that are mounted already stay as they are.
source isolated.sh

if is_isolated; then cat >/dev/null; exit; fi
while read -r line; do
  read -r _ place _ <<< "$line"
  place=$(printf %b "${place//\\/\\0}")
  if mountpoint -q "$place"; then continue; fi
  mkdir -p "$place"
  touch /etc/fstab
  grep -qxF -e "$line" /etc/fstab || echo "$line" >> /etc/fstab
  if ! timeout $((30 * ${DEADLINE_FACTOR:-1})) mount "$place" </dev/null; then
    # A line that fails would hold up the next boot.
    rest=$(grep -vxF -e "$line" /etc/fstab || true)
    echo "$rest" > /etc/fstab
    echo "$place cannot be mounted" >&2
    exit 1
  fi
done
