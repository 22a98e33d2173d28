# Finds the names and addresses in $names, in lines of files (FILE:NUMBER:TEXT) or in rows of pools
# (TABLE, ID, NAME and XML, separated by tabs). Prints where they are, and never the text itself.

# A word without a dot may be anything. It counts only where a host name is expected.
function find(text, key,    word, before) {
  text = tolower(text)
  while (match(text, /[a-z0-9][a-z0-9._-]*/)) {
    before = substr(text, 1, RSTART - 1); word = substr(text, RSTART, RLENGTH)
    text = substr(text, RSTART + RLENGTH); sub(/\.$/, "", word)
    if (!(word in wanted) && !((word text_port(text)) in wanted)) continue
    if (word ~ /\./ || before ~ /(:\/\/|@)$/ || text ~ /^:[0-9]/ || (tolower(key) ~ hostish && before !~ /\/$/))
      return word in wanted ? word : word text_port(text)
  }
  return ""
}
function text_port(text) { return match(text, /^:[0-9]+/) ? substr(text, 1, RLENGTH) : "" }

BEGIN {
  FS = "\t"; hostish = "host|server|endpoint|bridge_list|address|url|dns|gateway|peer"
  for (n = split(tolower(ENVIRON["names"]), list, " "); n; n--) wanted[list[n]] = 1
}

input == "files" && match($0, /:[0-9]+:/) {
  place = substr($0, 1, RSTART + RLENGTH - 2); line = substr($0, RSTART + RLENGTH)
  sub(/(^|[ \t])#.*/, "", line)
  key = match(line, /^[ \t]*:?[A-Za-z_]+[ \t]*[=:]/) ? substr(line, 1, RLENGTH) : ""
  line = substr(line, length(key) + 1); gsub(/[^A-Za-z_]/, "", key)
  if ((name = find(line, key)) != "") print "file", place, key, name, 1, ""
}

input == "pools" {
  body = $4; sub(/<SERVER_POOL>.*<\/SERVER_POOL>/, "", body)
  for (n = split(body, parts, "<"); i++ < n; ) {
    text = parts[i]
    if (match(text, /^[A-Z0-9_]+>/)) { tag = substr(text, 1, RLENGTH - 1); text = substr(text, RLENGTH + 1) }
    # What a hypervisor reports, where an image came from, and remarks, also those of keys.
    if (tag ~ /^(HOSTNAME|NAME|PATH|ERROR|SCHED_MESSAGE|DESCRIPTION|LISTEN|SSH_PUBLIC_KEY)$/) continue
    if ((name = find(text, tag)) == "") continue
    group = $1 OFS tag OFS name
    if (last[group] != $2 "." && ++count[group] <= 10) examples[group] = examples[group] " " $2
    last[group] = $2 "."
  }
  i = 0
}

END { for (group in count) print "pool", group, count[group], examples[group] }
