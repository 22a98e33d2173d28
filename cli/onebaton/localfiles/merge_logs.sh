# shellcheck shell=bash
# Append to each VM's log the lines of its spare that it lacks. Each line has its time.
cd /var/log/one || exit
# shellcheck disable=SC2016 # for awk
find .onebaton/spare -maxdepth 1 -type f -name '*.log' -printf '%f\n' | runuser -u oneadmin -- awk '{
  own = "./" $0; spare = ".onebaton/spare/" $0
  split("", count)
  while ((getline line < own) > 0) count[line]++
  close(own)
  while ((getline line < spare) > 0) if (count[line]-- <= 0) print line >> own
  close(own); close(spare)
}'
rm -r .onebaton
