# shellcheck shell=bash
# Print the rows of a Listing (parsing.py). If it is partial, standard input has the entries' names.
: "${token?}" "${is_partial:?}"
source directories.sh
source entries.sh

# list_directory PATH TOKEN IS_PARTIAL
list_directory() {
  if [ ! -r "$1" ] || ! cd "$1" 2>/dev/null; then
    [[ $(stat -L -- "$1" 2>&1) == *'No such file or directory' ]] ||
      printf 'entry\t.\tunreadable\t0\t1\t0\t.\n'
    return 0
  fi
  [ ! -s .onebaton/token ] || printf 'token\t%s\n' "$(< .onebaton/token)"
  list_dated "$3" "$(cat)"
  # It is overwritten in place, which also works on a full disk.
  [ -z "$2" ] || [ ! -d .onebaton ] || dd of=.onebaton/token conv=notrunc status=none <<< "$2"
}

print_directory() {
  printf 'directory\t%s\t%s\n' "$2" "$1"
  as_oneadmin list_directory "$1" "$token" "$is_partial" <<< "$asked"
}

asked=$(cat)
take_turn
! compgen -G '/run/onebaton-drivers-*' >/dev/null || echo drivers
own_names | sed 's/^/name\t/'
for_each_directory print_directory
