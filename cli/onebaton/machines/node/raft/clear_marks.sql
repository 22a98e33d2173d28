-- Mark all records up to the newest applied one as applied. oned never runs or purges them otherwise.
SELECT last_applied INTO @applied FROM (
source position.sql
) AS log_position;
UPDATE logdb SET applied = 1 WHERE (applied = 0 OR applied IS NULL) AND log_index < @applied;
