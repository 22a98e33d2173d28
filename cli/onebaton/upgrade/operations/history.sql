-- From Raft's log: when the present term began, the last record before it, and the states that
-- records gave to the VMs and images that match :objects, and to any shortly before the term.
--
-- A record is base64(zlib(SQL)). UNCOMPRESS needs the size of its buffer in front: 4 MiB. A body
-- follows an unescaped quote, which no name or attribute can imitate. A rollback writes by REPLACE.
SELECT COALESCE(MIN(log_index), 1 << 62) INTO @first FROM logdb WHERE term >= :term;
SELECT 'tenure', COALESCE(MAX(NULLIF(timestamp, 0)), UNIX_TIMESTAMP()) FROM logdb WHERE log_index = @first;
SELECT COALESCE(MAX(log_index), 0) INTO @last FROM logdb WHERE log_index < @first;
SELECT 'before', @last;

SELECT 'record', term, timestamp, statement NOT LIKE 'UPDATE%',
  REGEXP_SUBSTR(statement, '(?<=[ ,]''<)(VM|IMAGE)><ID>[0-9]+'),
  REGEXP_SUBSTR(statement, '(?<=<STATE>)[0-9]+'),
  REGEXP_SUBSTR(statement, '(?<=<LCM_STATE>)[0-9]+')
FROM (
  SELECT log_index, term, timestamp,
    CONVERT(LEFT(UNCOMPRESS(CONCAT(0x00004000, FROM_BASE64(sqlcmd))), 8192) USING latin1) AS statement
  FROM logdb
  WHERE log_index > IF(:objects = '', GREATEST(@last, :recent) - :recent, 0)
    AND (:objects <> '' OR log_index < @first)
) AS records
WHERE statement REGEXP IF(
  log_index < @first AND log_index + :recent > @last,
  '^(UPDATE|INSERT INTO|REPLACE INTO) (vm|image)_pool ',
  CONCAT('(?s)^(UPDATE|INSERT INTO|REPLACE INTO) (vm|image)_pool .*?[ ,]''<(', :objects, ')</ID>'))
ORDER BY log_index;
