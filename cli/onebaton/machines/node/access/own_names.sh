# shellcheck shell=bash
# Functions for the addresses and names of this machine, one a line.

own_addresses() { ip -o address show scope global | awk '{ sub("/.*", "", $4); print $4 }'; }

# Without DNS, which may be slow. Only characters that need no quoting are let through.
own_names() {
  local addresses
  addresses=$(own_addresses)
  awk -v own="${HOSTNAME%%.*}" -v whole="$HOSTNAME" -v addresses=" ${addresses//$'\n'/ } " '
    function show(name) { if (name ~ /^[A-Za-z0-9_.:-]+$/ && !seen[name]++) print name }
    BEGIN { show(whole); show(own); for (n = split(addresses, list, " "); n; n--) show(list[n]) }
    { sub(/#.*/, "") }
    index(addresses, " " $1 " ") || $1 == "127.0.1.1" { for (i = 2; i <= NF; i++) show($i) }' /etc/hosts
}
