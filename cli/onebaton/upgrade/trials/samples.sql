-- Group a pool's objects by what is left of them without the elements that are ignored. A VM's host
-- is part of it, because a host's or its cluster's attributes replace the defaults. Patterns are four
-- times as fast on bytes as on text.
SELECT MIN(id), MIN(owner), COUNT(*), digest, GROUP_CONCAT(name ORDER BY id SEPARATOR '\n' LIMIT 3)
FROM (
  SELECT o.oid AS id, o.name, COALESCE(u.name, '') AS owner,
    MD5(CONCAT_WS(' ', u.oid, h.digest, REGEXP_REPLACE(BINARY o.body, :ignored, '\\1'),
      NULLIF(REGEXP_REPLACE(BINARY o.name, :ignored_in_name, ''), ''))) AS digest
  FROM (SELECT oid, name, body, uid FROM `:table` WHERE ROWS_TO_TRY) o
  LEFT JOIN user_pool u ON u.oid = o.uid
  LEFT JOIN (
    SELECT oid, MD5(REGEXP_REPLACE(BINARY body, :ignored, '\\1')) AS digest FROM host_pool GROUP BY oid
  ) h ON h.oid = NULLIF(REGEXP_SUBSTR(BINARY o.body, '(?<=<HID>)\\d+'), '')
) objects
GROUP BY digest ORDER BY MIN(id);
