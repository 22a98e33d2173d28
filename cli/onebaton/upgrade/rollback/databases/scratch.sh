# shellcheck shell=bash
# On an old server: a directory, and a MariaDB user that reaches only one database of the rollback.
# Both are removed when the script ends. Those of a killed run are removed first.
source ../../../machines/node/access/errors.sh
source ../../../machines/node/access/processes.sh
source places.sh

home=/var/tmp/onebaton-trial
account="'onebaton_trial'@'localhost'"

end_scratch() {
  kill_matching -u oneadmin -f "^$home/"
  rm -rf $home
  if ! uses_sqlite; then
    drop "$scratch"
    sql -e "DROP USER IF EXISTS $account"
  fi
}

# begin_scratch DATABASE: sets $password.
begin_scratch() {
  take_turn
  cd /
  end_scratch
  trap end_scratch EXIT
  trap 'exit 1' TERM HUP PIPE
  mkdir -m 0700 $home
  # The end satisfies a password policy.
  password=$(od -A n -N 16 -t x1 /dev/urandom | tr -d ' ')Aa1.
  uses_sqlite || sql <<< "CREATE USER $account IDENTIFIED BY '$password';
    GRANT ALL PRIVILEGES ON \`$1\`.* TO $account"
}

# Make the scratch database, which may be changed, from the converted one.
copy_converted() {
  local dump=mariadb-dump; command -v "$dump" >/dev/null || dump=mysqldump
  mkdir $home/var
  if uses_sqlite; then
    cp "$own_file.converted" $home/var/one.db
  else
    create "$scratch"
    HOME=/root "$dump" --single-transaction --quick --hex-blob --no-tablespaces --max-allowed-packet=1G \
      --default-character-set=utf8mb4 "$converted" | sql "$scratch" &>/dev/null
  fi
}

# shellcheck disable=SC2034 # for the scripts that source this one
encoding=$(section /etc/one/oned.conf DB | sed -n -E 's/.*ENCODING ?= ?"?(\w+).*/\1/Ip')
