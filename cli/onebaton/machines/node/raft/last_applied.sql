-- Index and term of the newest applied record; term 0 if there is none.
SELECT last_applied INTO @applied FROM (
source position.sql
) AS log_position;
SELECT @applied, COALESCE((SELECT term FROM logdb WHERE log_index = @applied), 0);
