# shellcheck shell=bash
# Print the processes that former leaders have left on this host: session, process and command line.
#
# A driver's command outlives its oned. It is in an ssh session that has lost its sshd, or that came
# from another front-end. A session of idle shells has nothing left to do.
: "${front_ends?}"  # the addresses of all but the leader, separated by blanks
source ../../machines/node/access/processes.sh

set -euo pipefail

own_session=$(ps -o sid= -p $$)
table=$(ps -ww -U "$(id -u)" -o sid=,pid=,ppid=,comm=,args=)
while read -r session process parent name rest; do
  [[ $session == "$process" && $session != "${own_session// /}" ]] || continue
  ! is_in_container "$process" || continue
  # Daemons that a driver has started.
  [[ $name != ssh && $name != ssh-agent && ! $rest =~ monitord-client|tproxy ]] || continue
  variables=$(tr '\0' '\n' 2>/dev/null < "/proc/$process/environ") || continue
  client=$(sed -n 's/^SSH_CONNECTION=\([^ ]*\).*/\1/p' <<< "$variables")
  [[ -n $client && $variables != *SSH_TTY=* ]] || continue
  [[ " $front_ends " == *" $client "* || $(ps -o comm= -p "$parent" || true) != sshd* ]] || continue
  awk -v session="$session" '$1 == session {
      works = works || $4 !~ /^(ba|da)?sh$/
      process = $2; $1 = $2 = $3 = $4 = ""
      lines = lines "process\t" session "\t" process "\t" $0 "\n"
    }
    END { if (works) printf "%s", lines }' <<< "$table"
done <<< "$table"
