# shellcheck shell=bash
# Read lines "DATASTORE<TAB>FILE". Print each file that leads out of its datastore, and where to.
while IFS=$'\t' read -r directory file; do
  [[ ${file%/*} != "$directory" || -L $file ]] || continue
  real=$(realpath -m -- "$file")
  [[ $real == "$(realpath -m -- "$directory")"/* ]] || printf '%s\t%s\n' "$file" "$real"
done
