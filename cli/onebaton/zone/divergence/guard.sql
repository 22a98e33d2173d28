-- True unless an applied record after the basis has both the table's name and the row's first key.
-- UNCOMPRESS wants room for the text, in four bytes. It yields NULL if the text is longer.
NOT EXISTS (SELECT * FROM logdb
  WHERE log_index > :basis AND log_index < 18446744073709551615 AND applied = 1
    AND COALESCE(LOCATE(:table, UNCOMPRESS(CONCAT(:size, FROM_BASE64(sqlcmd))))
                 AND LOCATE(:key, UNCOMPRESS(CONCAT(:size, FROM_BASE64(sqlcmd)))), sqlcmd <> ''))
