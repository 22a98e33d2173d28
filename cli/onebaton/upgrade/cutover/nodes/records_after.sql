-- The next records of Raft's log after an index, applied or not.
SELECT log_index, COALESCE(timestamp, 0), COALESCE(sqlcmd, ''), fed_index <> :no_index AS is_federated
FROM logdb
WHERE log_index > :index AND log_index <> :no_index
ORDER BY log_index LIMIT :limit;
