# shellcheck shell=bash
# Let other servers call a waiting server. Exits with 99 unless it is ready, or already admitted.
# Servers that it learned of in advance count as foreseen in the leader's term.
: "${term:?}"
source waiting.sh

case $(waiting_state) in ready | admitted) ;; *) exit 99;; esac
if [ -e $waiting/outside ]; then
  sed -i -E "s/#[0-9]+/#$term/g" /var/lib/onebaton/known-servers.next
fi
admit
