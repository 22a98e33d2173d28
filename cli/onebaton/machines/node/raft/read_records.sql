-- Applied records of Raft's log, all from one snapshot. The row before them has the index of the last
-- record to ship, and the database's character set. If up_to is NULL, all are shipped.
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
START TRANSACTION WITH CONSISTENT SNAPSHOT;
SELECT LEAST(last_applied, COALESCE(:up_to, last_applied)) INTO @applied FROM (
source position.sql
) AS log_position;
SELECT @applied, @@character_set_database;
SELECT log_index, term, timestamp, fed_index, COALESCE(sqlcmd, '') FROM logdb
WHERE log_index >= :first AND log_index <= @applied AND log_index <> :no_index
ORDER BY log_index LIMIT :limit;
COMMIT;
