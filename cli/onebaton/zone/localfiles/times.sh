# shellcheck shell=bash
# Print each file on standard input that oneadmin finds, with its modification time. That time is
# "inf" on shared storage, where no machine has a later version.
source ../../machines/node/inspection/datastores.sh

cd / || exit
while IFS= read -r file; do
  if found=$(runuser -u oneadmin -- stat -L -c %Y -- "$file" 2>&1); then
    is_own_disk "$file" || found=inf
    printf '%s\t%s\n' "$file" "$found"
  elif [[ $found != *'No such file or directory' && $found != *'Permission denied' ]]; then
    echo "$found" >&2
    exit 1
  fi
done
