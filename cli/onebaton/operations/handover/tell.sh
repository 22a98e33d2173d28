# shellcheck shell=bash
# Give the armed spooler a command.
: "${command:?}"
source ../../node/service/spooler.sh

tell_spooler "$command"
