-- Re-create the batch's database, empty, with the character set of the replica.
DROP DATABASE IF EXISTS `:batch`;
SELECT CONCAT('CREATE DATABASE `:batch` CHARACTER SET ', default_character_set_name,
              ' COLLATE ', default_collation_name) INTO @make
FROM information_schema.schemata WHERE schema_name = :replica;
EXECUTE IMMEDIATE @make;
