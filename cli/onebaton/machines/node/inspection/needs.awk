# Print what one file refers to: a kind and a name, separated by a tab. It only reads text, so most
# names are guesses: needs.sh looks each of them up.
#
# syntax: shell, crontab (of a user), cron (with a user in each entry), unit, python, ruby, perl,
# opennebula or settings. home: that of the user who runs the file.
function emit(kind, name) { if (name != "" && length(name) < 250 && !seen[kind, name]++) print kind "\t" name }

# Emit the word after each match of the pattern.
function emit_after(kind, text, pattern) {
  while (match(text, pattern)) {
    text = substr(text, RSTART + RLENGTH); sub(/^["']/, "", text)
    if (match(text, /^[A-Za-z_][A-Za-z0-9_.\/-]*/)) emit(kind, substr(text, 1, RLENGTH))
  }
}

function find_paths(text,   before, path) {
  gsub(/(unix|file|hash):(\/\/)?\//, " /", text); gsub(/=[-@+!]+\//, " /", text)
  if (home != "") gsub(/(~|\$HOME|\$[{]HOME[}])\//, home "/", text)
  text = " " text
  while (match(text, /[ \t="'`(,<>|;&[]\/[A-Za-z0-9_][A-Za-z0-9_.\/@+-]*/)) {
    before = substr(text, 1, RSTART); path = substr(text, RSTART + 1, RLENGTH - 1)
    text = substr(text, RSTART + RLENGTH)
    # Of a file that is written, or whose name is computed, only the directory has to exist.
    if (before ~ />[ \t"']*$/ || text ~ /^[$*?%{`\\#[]/ || path ~ /[._](log|sql|gz|xz|zst|bz2|tgz|tar|pid|lock|tmp)$/)
      sub(/\/[^\/]*$/, "", path)
    gsub(/\/+/, "/", path); sub(/\/$/, "", path)
    emit("path", path)
  }
}

function emit_endpoint(host, port, is_tls) {
  if (host ~ /^(localhost|127\.[0-9.]+)$/) { emit("port", port); return }
  if (host == "0.0.0.0" || (syntax == "opennebula" && tolower($0) !~ /proxy/)) return
  emit("service", host ":" port)
  if (is_tls) emit("tls", host ":" port)
}

function find_endpoints(text,   rest, part, count) {
  gsub(/\[::1\]/, "localhost", text); gsub(/\]:/, ":", text); gsub(/:\/\/[^ \t\/@]*@/, "://", text)
  for (rest = text; match(rest, /[a-z]+:\/\/[A-Za-z0-9][A-Za-z0-9.-]*(:[0-9]+)?/);) {
    count = split(substr(rest, RSTART, RLENGTH), part, /:(\/\/)?/); rest = substr(rest, RSTART + RLENGTH)
    if (count == 3 || part[1] in PORTS) emit_endpoint(part[2], count == 3 ? part[3] : PORTS[part[1]], part[1] ~ /ps$/)
  }
  for (rest = text; match(rest, /(localhost|[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+):[0-9][0-9]+/);) {
    split(substr(rest, RSTART, RLENGTH), part, ":"); rest = substr(rest, RSTART + RLENGTH)
    emit_endpoint(part[1], part[2], 0)
  }
  if (sub(/^relayhost *= *\[?/, "", text) && text ~ /^[A-Za-z0-9.-]+\]? *$/) { sub(/[] ].*/, "", text); emit_endpoint(text, 25, 0) }
}

# What a program reads without being told, and the machine that it logs in to.
function find_implied(word, first, count,   program, i, host) {
  program = word[first]; sub(/.*\//, "", program)
  if (program ~ /^(mysql|mariadb)/) emit("path", home "/.my.cnf")
  if (program ~ /^one[a-z]+$/ && program != "onedb") emit("path", home "/.one/one_auth")
  if (program !~ /^(ssh|scp|sftp|rsync)$/) return
  for (i = first + 1; i <= count && host == ""; i++) {
    if (word[i] ~ /^-[ilopPFJe]$/) i++
    else if (word[i] !~ /^-/ && (program == "ssh" || word[i] ~ /:/)) host = word[i]
  }
  if (host == "") return
  emit("path", home "/.ssh/id_rsa"); emit("path", home "/.ssh/id_ecdsa"); emit("path", home "/.ssh/id_ed25519")
  emit("path", home "/.ssh/known_hosts")
  sub(/:.*/, "", host); sub(/.*@/, "", host)
  if (host ~ /^[A-Za-z0-9][A-Za-z0-9.-]*$/) emit_endpoint(host, 22, 0)
}

function find_programs(text,   command, commands, word, count, i, n) {
  emit_after("user", text, "((sudo|runuser)( -[EHin])* -u|(^|[ \t;])su( -| -l)?) +")
  gsub(/ -c +["']/, ";", text); gsub(/["']/, "", text)
  commands = split(text, command, /[|;&()`]|[{] /)
  for (n = 1; n <= commands; n++) {
    count = split(command[n], word, " ")
    for (i = 1; i <= count; i++) {
      if (word[i] ~ /^(-|[0-9]|[A-Za-z_0-9]+=|(!|if|then|else|elif|do|while|until|exec|time)$)/) { i += (word[i] == "-u"); continue }
      if (word[i] ~ /^[A-Za-z][A-Za-z0-9_.+-]*$/) emit("program", word[i])
      if (home != "") find_implied(word, i, count)
      if (word[i] ~ /(^|\/)flock$/) { while (word[++i] ~ /^[-0-9]/); }
      else if (word[i] !~ /(^|\/)(sudo|runuser|env|nice|ionice|nohup|timeout|chronic|xargs)$/) break
    }
  }
}

function set_home(user) { home = HOMES[user]; print "home\t" home }

function read_cron_entry(   fields) {
  emit("program", "cron")
  fields = $1 ~ /^@/ ? 1 : 5
  if (syntax == "cron") { emit("user", $(++fields)); set_home($fields) }
  while (fields--) sub(/^[ \t]*[^ \t]+/, "")
  find_programs($0)
}

function find_imports(   count, name) {
  if ($1 == "from") NF = 2
  $1 = ""
  for (count = split($0, name, ","); count; count--) {
    sub(/^ */, "", name[count]); sub(/[^A-Za-z0-9_].*/, "", name[count]); emit("module", name[count])
  }
}

BEGIN {
  PORTS["http"] = 80; PORTS["https"] = 443; PORTS["ldap"] = 389; PORTS["ldaps"] = 636
  PORTS["smtp"] = 25; PORTS["smtps"] = 465; PORTS["amqp"] = 5672; PORTS["amqps"] = 5671
  while ((getline line < "/etc/passwd") > 0) { split(line, entry, ":"); HOMES[entry[1]] = entry[6] }
}
{ sub(/\r$/, "") }
NR == 1 && sub(/^#! */, "") { sub(/^[^ ]*\/env( +-[^ ]+)* +/, ""); emit("interpreter", $1); next }
{ sub(/(^|[ \t])#.*/, "") }
/^[ \t]*(;|$|(export )?PATH=|Documentation=|Description=)/ { next }
syntax ~ /^cron/ && /run-parts.* \/etc\/cron\./ { next }
syntax ~ /^cron/ && /^[ \t]*[0-9*@]/ { read_cron_entry() }
syntax ~ /^cron/ && /^MAILTO=.*@/ { emit("program", "sendmail") }
syntax == "shell" { find_programs($0) }
syntax == "unit" && /^User=/ { set_home(substr($0, 6)) }
syntax == "unit" && sub(/^Exec[A-Za-z]*=[-@+!:]*/, "") { find_programs($0) }
syntax == "python" && $1 ~ /^(import|from)$/ { find_imports(); next }
syntax == "ruby" { emit_after("module", $0, "^[ \t]*require[ (]+") }
syntax == "perl" && $1 == "use" { gsub(/::/, "/"); emit_after("module", $0, "use +") }
syntax ~ /unit|settings/ {
  emit_after("user", $0, "^[ \t]*([Uu]ser|su)[ \t=]+"); emit_after("group", $0, "^[ \t]*[Gg]roup[ \t=]+")
}
/mysql|mariadb|onedb/ { emit_after("database-user", $0, " (--user(name)?[= ]|-u *)") }
# These name parts of a URL, or addresses that the machine itself does not connect to.
{ sub(/(location|<Location|ProxyPass|ProxyPassReverse|Alias)[ \t=~^*]+[^ \t]+/, "") }
tolower($1) ~ /^(return|rewrite|redirect|add_header|header|listen|bind|<virtualhost)$/ || /xmlns/ { next }
{ find_paths($0); find_endpoints($0) }
