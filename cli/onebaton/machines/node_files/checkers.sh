# shellcheck shell=bash
# Checks configuration files with the programs that belong to them.

# rejecting_program FILE: print the command that finds an error in the file. Prints nothing if the
# file is valid or missing, or if this machine has no program for it. A program's own messages may
# quote a secret, and are discarded.
rejecting_program() {
  local checker
  case $1 in
    # Without the option it also needs the files with credentials, which Prometheus reads later.
    */prometheus/prometheus.yml) checker=(promtool check config --syntax-only);;
    */prometheus/rules.yml) checker=(promtool check rules);;
    */alertmanager/alertmanager.yml) checker=(amtool check-config);;
    *) return 0;;
  esac
  [ -e "$1" ] && command -v "${checker[0]}" >/dev/null || return 0
  "${checker[@]}" "$1" </dev/null &>/dev/null || echo "${checker[*]}"
}
