# shellcheck shell=bash
# For spooler.rb. For each line of standard input, print how much oned waits for (statements that
# are running, and a last record that is not applied), and the end of Raft's log.
: "${database:?}"
source ../../../machines/node/database/sqlite.sh

# SQLite works in oned's own threads, and without Raft.
if uses_sqlite; then
  while read -r; do echo 0 0; done
  exit
fi
while read -r; do
  echo "SELECT (SELECT COUNT(*) FROM information_schema.processlist
      WHERE db = DATABASE() AND command = 'Query' AND id <> CONNECTION_ID())
    + COALESCE((SELECT applied = 0 FROM logdb WHERE log_index > 0 ORDER BY log_index DESC LIMIT 1), 0),
    (SELECT MAX(log_index) FROM logdb);"
done | sql --unbuffered "$database"
