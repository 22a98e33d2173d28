# For entries.sh. Reads sorted lines "./PATH//KIND KIBIBYTES DETAILS", and prints a line for each
# entry. One sha256sum digests all of them, from files in the directory ENVIRON["scratch"].
{
  rest = substr($0, 3)
  name = substr(rest, 1, index(rest, "/") - 1)
  sub(/\.snap$/, "", name)
  if (!(name in number)) names[number[name] = ++count] = name
  n = number[name]
  rest = substr(rest, length(name) + 1)
  at = index(rest, "//")
  details = substr(rest, at + 2)
  split(details, field, " ")
  if (field[1] == "f") {
    # Microseconds: a file may change in the second of its copy, and not all file systems keep more.
    details = field[3] "-" substr(field[4], 1, index(field[4], ".") + 6)
    if (field[4] + 0 > modified[n]) modified[n] = field[4] + 0
    if (field[5] + 0 > changed[n]) changed[n] = field[5] + 0
  }
  if (field[1] == "u") is_unreadable[n] = 1
  # A plain file needs no digest.
  version[n] = (lines[n] == "" && rest ~ /^\/\/f/) ? details : ""
  lines[n] = lines[n] substr(rest, 1, at + 2) details "\n"
  size[n] += field[2]
}
END {
  for (n = 1; n <= count; n++) {
    if (is_unreadable[n]) version[n] = "unreadable"
    if (version[n] != "") continue
    file = ENVIRON["scratch"] "/" n
    printf "%s", lines[n] > file
    close(file)
    # In batches, because a container has little space there.
    if (++waiting == 2000) digest()
  }
  if (waiting) digest()
  for (n = 1; n <= count; n++) {
    if (version[n] == "") exit 1
    printf "%s\t%.0f\t%.6f\t%.0f\t%s\n", version[n], size[n], changed[n] ? changed[n] : 1, int(modified[n]), names[n]
  }
}
function digest(    command, line) {
  command = "cd \"$scratch\" && sha256sum * && rm *"
  while ((command | getline line) > 0) version[substr(line, 67) + 0] = substr(line, 1, 24)
  close(command)
  waiting = 0
}
