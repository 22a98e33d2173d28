# shellcheck shell=bash

# MariaDB's client, as root; on old nodes it is called mysql. --binary-mode keeps it from changing
# line ends, and from taking data for its own commands.
sql() {
  local client=mariadb; command -v mariadb >/dev/null || client=mysql
  HOME=/root "$client" --batch --skip-column-names --binary-mode \
    --max-allowed-packet=1G --default-character-set=utf8mb4 "$@"
}
