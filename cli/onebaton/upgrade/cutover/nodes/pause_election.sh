# shellcheck shell=bash
# Lock the table of the server list for some seconds, or until release.sh writes a statement to
# $list_pipe. An oned that becomes a candidate meanwhile waits there, and wins as soon as it has the
# real list. If the lock ends before that, it reads the harmless one.
: "${database:?}"
source held.sh

rm -f $list_pipe
mkfifo -m 600 $list_pipe
{
  echo 'LOCK TABLES zone_pool WRITE;'
  timeout 5 cat $list_pipe || true
  rm -f $list_pipe
} </dev/null 2>/dev/null | sql "$database" &>/dev/null &
