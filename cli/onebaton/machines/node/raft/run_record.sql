-- Run the statement of the log record in @sqlcmd, as oned does (docs/opennebula.md, "Raft's log").
-- If the statement is wrong, it is skipped, and a row reports its index and the error's number.

-- UNCOMPRESS wants the size in four bytes, low byte first, before the zlib stream.
SET @sql = UNCOMPRESS(CONCAT(:size, FROM_BASE64(@sqlcmd)));
BEGIN
  -- 1062 is a duplicate key.
  DECLARE CONTINUE HANDLER FOR 1062 BEGIN END;
  DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN
    GET DIAGNOSTICS CONDITION 1 @state = RETURNED_SQLSTATE, @number = MYSQL_ERRNO;
    -- @sql is NULL if the text is too long for the server: then the statement is not wrong.
    -- @faulty lists the classes of errors that mean that it is.
    IF @sql IS NULL OR NOT FIND_IN_SET(LEFT(@state, 2), @faulty) THEN RESIGNAL; END IF;
    SELECT :index, @number;
  END;
  EXECUTE IMMEDIATE @sql;
END;
