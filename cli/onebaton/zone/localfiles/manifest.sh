# shellcheck shell=bash
# Print the files of the entries whose names are on standard input (manifest.py).
: "${directory:?}"
source entries.sh

print_manifest() { cd "$1" && paths_of | list_manifest; }
as_oneadmin print_manifest "$directory"
