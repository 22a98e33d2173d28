-- Further accounts, and further databases with tables. onebaton's copies are named after the zone's.
SELECT DISTINCT 'database-user', user FROM mysql.user
  WHERE user NOT IN ('', 'root', 'mysql', 'mariadb.sys', 'debian-sys-maint', 'PUBLIC');
SELECT DISTINCT 'database', table_schema FROM information_schema.tables
  WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')
  AND LOCATE(DATABASE(), table_schema) <> 1 AND LOCATE('onebaton', table_schema) = 0;
