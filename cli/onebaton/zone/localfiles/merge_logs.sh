# shellcheck shell=bash
# Append to each VM's log the lines of its incoming copy that it lacks. Each line has its time.
cd /var/log/one || exit
# shellcheck disable=SC2016 # for awk
find .onebaton/incoming -maxdepth 1 -type f -name '*.log' -printf '%f\n' | runuser -u oneadmin -- awk '{
  own = "./" $0; incoming = ".onebaton/incoming/" $0
  split("", count)
  while ((getline line < own) > 0) count[line]++
  close(own)
  while ((getline line < incoming) > 0) if (count[line]-- <= 0) print line >> own
  close(own); close(incoming)
}'
rm -r .onebaton
