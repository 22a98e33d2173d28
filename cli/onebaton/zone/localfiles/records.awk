# For list.sh. Reads the lines of list_entries, each after its place, and adds what the records say
# (entries.sh). A line that begins with "new" is a record for a version that came into use.
function after(text, fields) {
  while (fields--) text = substr(text, index(text, "\t") + 1)
  return text
}
function is_asked(name) { return ENVIRON["is_partial"] == "no" || name in asked }
function is_gone(key) { return !(key in visible) && !(("unreadable\t" after(key, 1)) in visible) }
function later(one, other) { return one + 0 > other + 0 ? one + 0 : other + 0 }

BEGIN {
  FS = "\t"
  while ((getline line < "/dev/fd/4") > 0) asked[line]
  while ((getline line < ".onebaton/records") > 0) {
    if (split(line, field, "\t") < 5 || !is_asked(after(line, 4))) continue
    key = after(line, 3)
    if (field[1] == "superseded") until[key] = later(until[key], field[3])
    else { state[key] = field[1]; recorded[key] = field[2]; written[key] = field[3] }
  }
}
{
  name = after($0, 5)
  key = $2 "\t" name
  date = (key in state) ? written[key] : int($4)
  if ($1 == ".onebaton/spare") date = 0
  if ($1 == ".") {
    visible[key]
    # Its files have changed since the record: a driver has written the same version again.
    is_new = !(key in state) || $4 + 0 > recorded[key] + 0
    if (is_new) date = int($4)
    if ($2 != "unreadable" && (is_new || state[key] != "used"))
      printf "new\tused\t%.6f\t%.0f\t%s\n", later(ENVIRON["now"], $4), date, key
  }
  printf "entry\t%s\t%s\t%s\t%.0f\t%s\t%s\n", $1, $2, $3, date, $5, name
}
END {
  for (key in state)
    if (state[key] == "used" && is_gone(key)) until[key] = later(until[key], later(recorded[key], written[key]))
  for (key in until) printf "superseded\t%.0f\t%s\n", int(until[key]), key
  while ((getline key < ".onebaton/history") > 0)
    if (key ~ /\t/ && is_asked(after(key, 1)) && is_gone(key) && !(key in state)) print "former\t" key
}
