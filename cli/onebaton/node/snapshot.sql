-- Begin a new snapshot, and tell its position in the log. The session reads this snapshot from now
-- on, while writes go on.
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
COMMIT;
START TRANSACTION WITH CONSISTENT SNAPSHOT;
source position.sql
