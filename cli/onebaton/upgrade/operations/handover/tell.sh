# shellcheck shell=bash
# Give the armed spooler a command. Only a cancellation succeeds without one.
: "${command:?}"
source ../../../machines/node/service/spooler.sh

if [ "$command" = cancel ]; then
  cancel_spooler
else
  tell_spooler "$command" || refuse_without_spooler
fi
