#!/bin/sh
# Starts the MySQL of PREFIX as a managed service has it: with GTIDs, and with an
# account that has only its own DATABASE.
set -eu
: "${PREFIX:?}" "${DATABASE:?}" "${PASSWORD:?}"

server="$PREFIX/bin/mysqld --no-defaults --user=root --datadir=/srv/mysql --socket=/run/mysql8.sock"
# Oracle's defaults; conda-forge builds it with others.
server="$server --character-set-server=utf8mb4 --collation-server=utf8mb4_0900_ai_ci"
$server --initialize-insecure
# shellcheck disable=SC2086 # several words
systemd-run --quiet --unit mysql8 $server --mysqlx=OFF --gtid-mode=ON --enforce-gtid-consistency
for _ in $(seq 120); do
    [ ! -S /run/mysql8.sock ] || break
    sleep 1
done
# MariaDB's client can administer it.
mariadb --no-defaults --socket=/run/mysql8.sock <<SQL
CREATE DATABASE \`$DATABASE\`;
CREATE USER one@'%' IDENTIFIED BY '$PASSWORD';
GRANT ALL PRIVILEGES ON \`$DATABASE\`.* TO one@'%';
SET GLOBAL TRANSACTION ISOLATION LEVEL READ COMMITTED;
SQL
