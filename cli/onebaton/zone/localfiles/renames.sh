# shellcheck shell=bash
# Functions that move entries between the places of the current directory (entries.sh). They read
# lines "WRITTEN<TAB>VERSION<TAB>NAME", and leave out an entry that has another version by now. They
# print the new place and the name of the others. Only `remove` deletes anything.
source entries.sh

names_in() { cut -f 3- <<< "$1"; }

# keep_unchanged PLACE
keep_unchanged() {
  local lines found
  lines=$(cat)
  [ -d "$1" ] || return 0
  found=$(cd "$1" && names_in "$lines" | paths_of | list_entries | cut -f 1,5-)
  awk 'BEGIN { while ((getline key < "/dev/fd/4") > 0) found[key] }
    substr($0, index($0, "\t") + 1) in found' <<< "$lines" 4<<< "$found"
}

# keep_taken PLACE yes|no: print the lines whose name is taken there, or those whose name is free.
keep_taken() {
  local line name is_taken
  while IFS= read -r line; do
    name=${line#*$'\t'*$'\t'} is_taken=no
    if exists "$1/$name" || exists "$1/$name.snap"; then is_taken=yes; fi
    [ -z "$line" ] || [ $is_taken != "$2" ] || printf '%s\n' "$line"
  done
}

# record STATE
record() {
  sed "/^$/ d; s/^/$1\t$(date +%s.%N)\t/" | append_records
  sync .onebaton/records
}

# move FROM TO LINES
move() {
  local target=$PWD/$2
  [ -n "$3" ] || return 0
  mkdir -p "$target"
  (cd "$1" && names_in "$3" | paths_of | xargs -0 -r mv -n -t "$target" --)
  sync "$target"
  names_in "$3" | sed "s,^,$2\t,"
}

# hide PLACE. The record comes first: a version that is gone while in use counts as superseded.
hide() {
  local lines free number=0
  lines=$(keep_unchanged "$1")
  record hidden <<< "$lines"
  while [ -n "$lines" ]; do
    number=$((number + 1))
    free=$(keep_taken .onebaton/copies/$number no <<< "$lines")
    lines=$(keep_taken .onebaton/copies/$number yes <<< "$lines")
    move "$1" .onebaton/copies/$number "$free"
  done
}

# put_in_use PLACE
put_in_use() {
  local lines
  lines=$(keep_unchanged "$1")
  if [ "$1" != . ]; then
    # A directory without files is no entry.
    names_in "$lines" | paths_of | find_in -maxdepth 0 -type d -empty -delete
    lines=$(keep_taken . no <<< "$lines")
    move "$1" . "$lines" > /dev/null
    lines=$(keep_taken "$1" no <<< "$lines")
  fi
  record used <<< "$lines"
  names_in "$lines" | sed '/^$/ d; s/^/.\t/'
}

# remove PLACE. It goes through the trash, so that no half of an entry is left as a version.
remove() {
  local lines
  [[ $1 == .onebaton/* ]]
  lines=$(keep_unchanged "$1")
  rm -r -f --one-file-system .onebaton/trash
  move "$1" .onebaton/trash "$lines"
  rm -r -f --one-file-system .onebaton/trash
}
