-- A database's position in Raft's log, in one row.
--
-- -1 is the index before the first record, so indexes are cast to signed numbers. oned writes "no
-- index" as 18446744073709551615, the largest 64-bit number; such a row is no record. It is left out
-- with "<", because with "<>" MariaDB reads the whole log to find its end.
SELECT COALESCE(last, -1) AS last_index,
       -- As for oned: it resumes after its newest applied record, and never applies an earlier one.
       COALESCE(newest, oldest - 1, -1) AS last_applied,
       COALESCE((SELECT term FROM logdb WHERE log_index = bounds.last), 0) AS last_term,
       -- The newest record before that one which is marked as unapplied, or 0.
       COALESCE((SELECT MAX(log_index) FROM logdb
                 WHERE (applied = 0 OR applied IS NULL) AND log_index < bounds.newest),
                0) AS passed_over
FROM (SELECT (SELECT CAST(MAX(log_index) AS SIGNED) FROM logdb
              WHERE log_index < 18446744073709551615) AS last,
             (SELECT CAST(MIN(log_index) AS SIGNED) FROM logdb
              WHERE log_index < 18446744073709551615) AS oldest,
             (SELECT CAST(MAX(log_index) AS SIGNED) FROM logdb
              WHERE applied = 1 AND log_index < 18446744073709551615) AS newest
     ) AS bounds
