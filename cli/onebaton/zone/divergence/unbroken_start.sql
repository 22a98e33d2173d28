-- The newest record of the log whose predecessor is missing. Record 0 is each server's own.
SELECT COALESCE((SELECT own.log_index FROM logdb AS own
                 WHERE own.log_index BETWEEN 1 AND :last
                   AND NOT EXISTS (SELECT * FROM logdb WHERE log_index = own.log_index - 1)
                 ORDER BY own.log_index DESC LIMIT 1), 1);
