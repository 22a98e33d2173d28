-- A database's tables (t), their columns (c), and the columns of their primary keys (k).
SELECT 't', table_schema, table_name, '', '', '', '' FROM information_schema.tables
WHERE table_schema = :database AND table_type = 'BASE TABLE' ORDER BY table_name;
SELECT 'c', table_schema, table_name, column_name, column_type, is_nullable, extra
FROM information_schema.columns
WHERE table_schema = :database ORDER BY table_name, ordinal_position;
SELECT 'k', table_schema, table_name, column_name, COALESCE(sub_part, ''), '', ''
FROM information_schema.statistics
WHERE table_schema = :database AND index_name = 'PRIMARY' ORDER BY table_name, seq_in_index;
