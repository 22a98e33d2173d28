-- Note evenly spread rows of a table as changed, so that a rehearsal has a batch to migrate.
INSERT INTO `:change_log`.`:table` (`:key`, onebaton_used)
SELECT `:key`, 0
FROM (SELECT `:key`, ROW_NUMBER() OVER (ORDER BY `:key`) - 1 AS place, COUNT(*) OVER () AS total
      FROM `:replica`.`:table`) AS numbered
WHERE place > 0 AND place MOD GREATEST(:apart, CEIL(total / :limit)) = :offset
ON DUPLICATE KEY UPDATE onebaton_used = 0;
