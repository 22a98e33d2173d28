# shellcheck shell=bash
# Print a time and a path for each entry, and for each file of one that is not a VM's directory. A
# VM's directory is not entered: the drivers replace it as a whole.
source directories.sh

print_stamps() {
  [ -d "$1" ] || return 0
  local finder=(find "$1/")
  [ "$2" = own ] || finder=(runuser -u oneadmin -- "${finder[@]}")
  "${finder[@]}" -ignore_readdir_race -xdev -mindepth 1 \( -name '.*' -o -name lost+found \) -prune -o \
    -printf '%C@\t%P\n' ! -name '*[!0-9]*' -prune
}

cd / || exit
for_each_directory print_stamps
