-- The virtual machines that a migration has set to DONE.
SELECT 'vm_pool', old.oid, old.name, 'ended' FROM `:replica`.vm_pool AS old
JOIN `:copy`.vm_pool AS new ON new.oid = old.oid
WHERE old.state <> :done AND new.state = :done ORDER BY old.oid LIMIT :limit
