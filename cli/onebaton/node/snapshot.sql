-- Begin a snapshot, which the session reads while writes continue, and select its log position.
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
COMMIT;
START TRANSACTION WITH CONSISTENT SNAPSHOT;
source position.sql
