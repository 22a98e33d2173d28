# shellcheck shell=bash
# Print each file that may hold credentials, one per line: name and content in base64.
cd /var/lib/one || exit
for folder in .one .ssh; do
  [ -d "$folder" ] || continue
  find "$folder" -type f -size -64k | sort | while IFS= read -r name; do
    echo "$(base64 -w 0 <<< "$name") $(base64 -w 0 "$name")"
  done
done
