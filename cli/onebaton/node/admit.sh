# shellcheck shell=bash
# Let other servers call a waiting server. Ends with 99 unless it is ready, or admitted already.
# The leader's term: the servers that it was told of in advance count as foreseen in this one.
: "${term:?}"
source waiting.sh

case $(waiting_state) in ready | admitted) ;; *) exit 99;; esac
if [ -e $waiting/outside ]; then
  sed -i -E "s/#[0-9]+/#$term/g" /var/lib/onebaton/known-servers.next
fi
admit
