# shellcheck shell=bash
# Functions that read oned.conf and monitord.conf. Passwords stay on the machine.

# statements FILE WHOLE: print each line after the name of its statement, without comments and
# surplus blanks. With WHOLE=1 only the password is removed, and the rest can be parsed; otherwise
# everything that may differ between machines is.
statements() {
  awk -v whole="$2" '
    !quoted && /^[ \t\r]*(#|$)/ { next }
    {
      begins = !quoted && depth <= 0
      rest = $0; text = ""; bare = ""
      while (rest != "") {
        if (quoted) {
          quoted = !match(rest, /^(\\"|[^"])*"/)
          size = quoted ? length(rest) : RLENGTH
        } else {
          size = match(rest, /["#]/) ? RSTART : length(rest)
          if (substr(rest, size, 1) == "#") rest = substr(rest, 1, --size)
          quoted = substr(rest, size, 1) == "\""
          bare = bare substr(rest, 1, size)
        }
        text = text substr(rest, 1, size); rest = substr(rest, size + 1)
      }
      $0 = text
      gsub(/[ \t\r]+/, " "); sub(/ $/, "")
      if (begins && match($0, /^ ?[A-Za-z0-9_]+ ?=/)) {
        name = toupper(substr($0, RSTART, RLENGTH)); gsub(/[ =]/, "", name)
      }
      gsub(/[Pp][Aa][Ss][Ss][Ww][Dd] ?= ?("(\\"|[^"])*"|[^ ,\]"]*)/, whole ? "PASSWD = \"\"" : "")
      depth += gsub(/\[/, "", bare); depth -= gsub(/\]/, "", bare)
      if (!whole && name == "HOSTNAME") next
      if (!whole) gsub(/(SERVER_ID|ELECTION_TIMEOUT_MS) ?= ?"?[-0-9]*"?/, "")
      print (name == "" ? "_" : name) "\t" $0
    }' "$1" 2>/dev/null || true
}

# section FILE NAMES: print the statements with these names (separated by |), without passwords.
section() {
  statements "$1" 1 | awk -F '\t' -v names="^($2)$" '$1 ~ names { print $2 }'
}

# hostname_setting FILE: print HOSTNAME, the name by which hypervisors log in to oned's machine.
hostname_setting() {
  section "$1" HOSTNAME | sed -n -E '1 s/^[^=]*= ?"?([^"]*)"?$/\1/p'
}

# decided YES NAMES: of the lines of `statements` keep those with one of these names (YES=1), or all
# others (YES=0).
decided() {
  awk -F '\t' -v wanted="$1" -v names="$2" '
    BEGIN { n = split(names, list, " "); while (n) is[list[n--]] = 1 }
    ($1 in is) == wanted'
}

# digests FORMAT: read lines "name<TAB>text", and print each name with a digest of all its texts.
digests() {
  local -A text=()
  local name line digest directory ordered number
  while IFS=$'\t' read -r name line; do text[$name]+="$line"$'\n'; done
  ordered=("${!text[@]}")
  [ ${#ordered[@]} != 0 ] || return 0
  # One process for all: there are about a hundred. In memory, because the disk may be full.
  directory=$(mktemp -d -p /dev/shm)
  for number in "${!ordered[@]}"; do printf %s "${text[${ordered[number]}]}" > "$directory/$number"; done
  (cd "$directory" && sha256sum "${!ordered[@]}" && rm -r "$directory") | while read -r digest number; do
    # shellcheck disable=SC2059
    printf "$1" "${ordered[number]}" "${digest:0:16}"
  done
}
