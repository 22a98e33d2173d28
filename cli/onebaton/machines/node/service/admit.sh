# shellcheck shell=bash
# Let other servers call a waiting server.
# Servers that it learned of in advance count as foreseen in the leader's term.
: "${term:?}"
source waiting.sh

[[ $(waiting_state) =~ ^(ready|admitted)$ ]] ||
  fail not-admissible "oned on {host} is not ready to be admitted to the zone" \
    "Read /var/log/one/oned.log on {host}, then run the same command again: it starts the server again." \
    "it was started as a waiting server, and has ended or been stopped since"
if [ -e $waiting/outside ]; then
  sed -i -E "s/#[0-9]+/#$term/g" /var/lib/onebaton/known-servers.next
fi
admit
