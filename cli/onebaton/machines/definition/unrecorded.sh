# shellcheck shell=bash
# Print what a node shows of its definition: a kind and its fields, separated by tabs.
: "${links?}"  # paths, a line each

{ cat /sys/fs/cgroup/memory.max || cat /sys/fs/cgroup/memory/memory.limit_in_bytes || true; } 2>/dev/null |
  sed 's/^/memory\t/'
{ cat /proc/mounts /etc/fstab 2>/dev/null || true; } | while read -r _ place _; do
  printf 'mount\t%b\n' "$place"
done
while IFS= read -r path; do
  [ ! -L "$path" ] || printf 'link\t%s\t%s\n' "$path" "$(readlink "$path")"
done <<< "$links"
for file in declared.sh firewall.nft overlay.json; do
  printf '%s\t%s\n' $file "$(base64 -w 0 /var/lib/onebaton/$file 2>/dev/null)"
done
