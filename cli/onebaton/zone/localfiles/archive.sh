# shellcheck shell=bash
# Call the function ACTION in a directory. Neither of them changes anything.
: "${action:?}" "${directory:?}"
source entries.sh

# Print an archive of the entries whose names are on standard input. An entry that changes or
# vanishes meanwhile is no error, because the caller lists the entries again. A failed read is one.
pack() {
  local names errors
  local harmless='No such file or directory$|as we read it$|before we read it$|File shrank by|Exiting with'
  names=$(cat)
  {
    errors=$(paths_of <<< "$names" | LC_ALL=C tar -c -b 256 --format=posix --sparse \
      --one-file-system --hard-dereference --null -T - 2>&1 >&3) ||
      { [ -n "$errors" ] && ! grep -v -E "$harmless" <<< "$errors" >&2; }
  } 3>&1
}

# Print the files whose contents differ from those in the archive on standard input.
compare() {
  { LC_ALL=C tar --compare -b 256 --quoting-style=literal || [ $? = 1 ]; } |
    sed -n -E 's,^\./(.*): (Contents differ|Size differs|Symlink differs)$,\1,p'
  cat > /dev/null
}

in_directory() { cd "$1" && "$2"; }

renice -n 19 $$ > /dev/null
as_oneadmin in_directory "$directory" "$action"
