# shellcheck shell=bash
# Give results to this leader, as if its own drivers had sent them. Each line of standard input has
# a driver's kind, its messages in base64, and marks: the first is that of the result.
#
# The mark comes first, and nothing here needs the connection to onebaton, so a run that is killed
# leaves both or neither. A result that has its mark is not written again.
: "${term:?}"
source ../marks.sh
source find_drivers.sh
source ../../../machines/node/access/errors.sh

mapfile -t results
[ "${results[-1]}" = end ]
unset 'results[-1]'
trap '' HUP PIPE
mkdir -p "$marks"
cd "$marks" || exit

# Each message is one write, so the driver's own lines cannot divide it.
write='File.open(ARGV[0], File::WRONLY) { |pipe| STDIN.read.unpack1("m").each_line { |line| pipe.syswrite(line) } }'
for result in "${results[@]}"; do
  read -r -a words <<< "$result"
  # All VM drivers share one handler in oned.
  driver=$(grep -m 1 "^${words[0]}:" <<< "$drivers") ||
    fail driver-missing "oned on {host} runs no driver one_${words[0]}" "Read /var/log/one/oned.log there."
  mkdir "${words[2]}" 2>/dev/null || continue
  mkdir -p "${words[@]:2}"
  if ! as_owner "${driver#*:}" ruby --disable-gems -e "$write" "/proc/${driver#*:}/fd/1" <<< "${words[1]}"; then
    rmdir "${words[@]:2}"
    exit 1
  fi
done
