-- For facts.sh: MariaDB's data directory, then one key=value a row.
SELECT @@datadir;
SELECT 'size=', COALESCE(SUM(data_length + index_length), 0) FROM information_schema.tables
WHERE table_schema = :database;

-- A new node has no database, or half of one. That is not an error: the rest is skipped.
SELECT COUNT(*) = 4 INTO @whole FROM information_schema.tables
WHERE table_schema = :database
  AND table_name IN ('logdb', 'db_versioning', 'local_db_versioning', 'zone_pool');
EXECUTE IMMEDIATE IF(@whole,
  CONCAT('SELECT ''position='', log_position.* FROM (', :position, ') AS log_position'),
  'DO 0');
EXECUTE IMMEDIATE IF(@whole,
  'SELECT ''nobody='', COUNT(*) FROM `:database`.zone_pool WHERE body LIKE ?',
  'DO ?') USING :nobody;
EXECUTE IMMEDIATE IF(@whole,
  'SELECT CONCAT(''shared='', version) FROM `:database`.db_versioning ORDER BY oid DESC LIMIT 1',
  'DO 0');
EXECUTE IMMEDIATE IF(@whole,
  'SELECT CONCAT(''local='', version) FROM `:database`.local_db_versioning ORDER BY oid DESC LIMIT 1',
  'DO 0');
