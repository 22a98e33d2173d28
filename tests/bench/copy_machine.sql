-- Copy the last virtual machine until there are @machines, with all columns that the release has.
SELECT MAX(oid) INTO @last FROM vm_pool;
SELECT GROUP_CONCAT(CASE
    WHEN column_name = 'oid' THEN 'seq'
    WHEN column_name LIKE '%body' THEN
      CONCAT('REPLACE(', column_name, ', ''<VM><ID>', @last, '</ID>'', CONCAT(''<VM><ID>'', seq, ''</ID>''))')
    ELSE column_name END ORDER BY ordinal_position) INTO @columns
FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'vm_pool';
EXECUTE IMMEDIATE CONCAT('INSERT INTO vm_pool SELECT ', @columns, ' FROM vm_pool, seq_1_to_',
  @machines - 1, ' WHERE oid = @last AND seq > @last');
UPDATE pool_control SET last_oid = @machines - 1 WHERE tablename = 'vm_pool';
