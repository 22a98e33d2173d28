-- After a short pause, begin a snapshot, which the session reads while writes continue, and select
-- its log position. Until the timeout, the server repeats that while the record is not applied: a
-- round trip can take longer than a record, and would miss the moment.
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
SET @until = SYSDATE(6) + INTERVAL :timeout_ms * 1000 MICROSECOND;
DELIMITER $$
REPEAT DO SLEEP(0.002);
    START TRANSACTION WITH CONSISTENT SNAPSHOT;
    SELECT MAX(log_index) >= :index INTO @found FROM logdb
    WHERE applied = 1 AND log_index < 18446744073709551615;
UNTIL @found OR SYSDATE(6) > @until END REPEAT $$
DELIMITER ;
source position.sql
