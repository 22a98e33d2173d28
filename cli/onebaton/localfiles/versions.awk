# For entries.sh. Reads sorted lines "./PATH//KIND KIBIBYTES DETAILS", and prints a line for each
# entry. A plain file's version needs no digest, and so no process.
function finish(    digest) {
  if (!count) return
  if (is_unreadable) printf "unreadable"
  else if (lines ~ /^\/\/f/) printf "%s", details
  else {
    fflush()
    digest = "sha256sum | head -c 24"
    printf "%s", lines | digest
    close(digest)
  }
  printf "\t%.0f\t%s\n", size, name
  count = size = is_unreadable = 0
  lines = ""
}
{
  rest = substr($0, 3)
  own = substr(rest, 1, index(rest, "/") - 1)
  if (own "" != name "") finish()
  name = own
  rest = substr(rest, length(name) + 1)
  at = index(rest, "//")
  details = substr(rest, at + 2)
  split(details, field, " ")
  # Microseconds: a file may change in the second of its copy, and not all file systems keep more.
  if (field[1] == "f") details = field[3] "-" substr(field[4], 1, index(field[4], ".") + 6)
  if (field[1] == "u") is_unreadable = 1
  lines = lines substr(rest, 1, at + 2) details "\n"
  size += field[2]
  count++
}
END { finish() }
