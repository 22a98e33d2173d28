-- The objects of one pool that a migration has dropped.
SELECT :table, old.oid, old.name, 'dropped' FROM `:replica`.`:table` AS old
LEFT JOIN `:copy`.`:table` AS new ON new.oid = old.oid
WHERE new.oid IS NULL ORDER BY old.oid LIMIT :limit
