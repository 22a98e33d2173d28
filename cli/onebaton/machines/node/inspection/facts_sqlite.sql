-- As facts.sql, for SQLite.
SELECT '/var/lib/one';
SELECT 'position=', log_position.* FROM (
source ../raft/position.sql
) AS log_position;
SELECT 'shared=' || version FROM db_versioning ORDER BY oid DESC LIMIT 1;
SELECT 'local=' || version FROM local_db_versioning ORDER BY oid DESC LIMIT 1;
