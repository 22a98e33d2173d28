# shellcheck shell=bash
# Read an archive of migrated configuration files, and print "PATH<tab>COMMAND" for each file that
# its own program rejects. Installs nothing.
source checkers.sh

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch" || exit
tar -x --no-same-owner -f -
find . -type f -printf '%P\n' | sort | while IFS= read -r file; do
  program=$(rejecting_program "$file")
  [ -z "$program" ] || printf '%s\t%s\n' "$file" "$program"
done
