# shellcheck shell=bash
# Stop some jobs of an adopted machine, whose cron keeps running; start_adopted.sh undoes that.
# Reads a kind and a name on each line. A table has a line for each entry to stop, or one with "*".
# Prints "switched" if it has stopped any.
: "${mark:?}"  # precedes a stopped entry
source minute.sh

wanted=$(cat)
names_of() { awk -F '\t' -v kind="$1" '$1 == kind && !seen[$2]++ { print $2 }' <<< "$wanted"; }
avoid_full_minute

names_of table | while IFS= read -r table; do
  # The entries that run /etc/cron.daily and the like also run the machine's own jobs.
  edits=$(TABLE=$table awk -v mark="$mark" '
    NR == FNR { stop[$0]; next }
    !/^[ \t]*-?[0-9*@]/ || /run-parts.* \/etc\/cron\./ { next }
    { key = "table\t" ENVIRON["TABLE"] "\t" }
    (key $0) in stop || (key "*") in stop { print FNR " s/^/" mark "/" }' - "$table" <<< "$wanted")
  [ -z "$edits" ] || { sed -i --follow-symlinks "$edits" "$table"; sync "$table"; echo switched; }
done
# run-parts skips names that end with a tilde.
names_of script | while IFS= read -r script; do
  mv --backup=numbered -- "$script" "$script.onebaton~"
  echo switched
done
names_of timer | while IFS= read -r timer; do
  condition=/etc/systemd/system/$timer.d/onebaton-moved.conf
  if systemctl is-active --quiet -- "$timer" || [ ! -e "$condition" ]; then
    printf '[Unit]\nConditionPathExists=!/\n' | install -D -m 0644 /dev/stdin "$condition"
    systemctl daemon-reload
    systemctl stop -- "$timer"
    echo switched
  fi </dev/null
done
