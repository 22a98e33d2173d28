-- Add a record to the end of Raft's log, in the last record's term. oned applies it when it leads.
INSERT INTO logdb (log_index, term, sqlcmd, timestamp, fed_index, applied)
SELECT log_index + 1, term, :sqlcmd, 0, :no_index, 0 FROM logdb WHERE log_index <> :no_index
ORDER BY log_index DESC LIMIT 1;
