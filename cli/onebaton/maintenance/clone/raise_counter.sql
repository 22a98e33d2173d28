-- Raise a pool's counter to its highest id, and create the counter if it is missing.
INSERT INTO pool_control SELECT :name, COALESCE(MAX(oid), 0) FROM `:table`
ON DUPLICATE KEY UPDATE last_oid = GREATEST(last_oid, VALUES(last_oid));
