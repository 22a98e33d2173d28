# shellcheck shell=bash
# Print who uses a single front-end's own address now, as lines reference_KIND=TEXT.
: "${old_address?}" "${port:?}"
source read_conf.sh

list_solo_references() {
  local endpoint host monitored
  monitored=$(section /etc/one/monitord.conf NETWORK |
    sed -n -E 's/.*MONITOR_ADDRESS ?= ?"?([^", ]*).*/\1/Ip' | sed -n 1p)
  case ${monitored:-auto} in auto|"$old_address") echo "reference_monitoring=${monitored:-auto}";; esac

  endpoint=$(section /etc/one/oned.conf ONEGATE_ENDPOINT | sed -n -E '1 s/^[^=]*= ?"?([^"]*)"?$/\1/p')
  host=${endpoint#*//}
  host=${host%%[:/]*}
  if [[ $host == *[a-z]* ]] && [[ $(timeout $((5 * ${DEADLINE_FACTOR:-1})) getent ahostsv4 "$host" || true) == *"$old_address "* ]]; then
    echo "reference_name=$host"
  fi

  # Closed connections stay listed for a minute. This run's own are left out.
  ss -Htan "src $old_address" | awk -v ports="^($port|2474|2616|5030|9869|80|443)$" \
    -v own="${SSH_CLIENT-} $old_address " '
    { n = split($4, here, ":"); peer = $5; sub(/:[^:]*$/, "", peer) }
    $1 != "LISTEN" && here[n] ~ ports && !index(" " own, " " peer " ") && !seen[peer]++ { all = all " " peer }
    END { if (all) print "reference_clients=" substr(all, 2) }'
}
