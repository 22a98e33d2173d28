# shellcheck shell=bash
# Read lines "DATASTORE<TAB>FILE". For each file that exists outside of its datastore, print its
# path, what it resolves to, and "shared" or its size and time. An empty DATASTORE matches nothing.
source ../node/inspection/datastores.sh

cd / || exit
while IFS= read -r line; do
  directory=${line%%$'\t'*} file=${line#*$'\t'}
  [[ ${file%/*} != "$directory" || -L $file ]] || continue
  real=$(realpath -m -- "$file")
  [[ -z $directory || $real != "$(realpath -m -- "$directory")"/* ]] || continue
  if ! found=$(runuser -u oneadmin -- stat -c '%s %Y' -- "$real" 2>&1); then
    [[ $found == *'No such file or directory' || $found == *'Permission denied' ]] || { echo "$found" >&2; exit 1; }
    continue
  fi
  is_own_disk "$real" || found=shared
  printf '%s\t%s\t%s\n' "$file" "$real" "$found"
done
