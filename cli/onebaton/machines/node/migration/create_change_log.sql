-- Re-create the change log's database. change_log.py adds a table for each of the zone's tables.
DROP DATABASE IF EXISTS `:change_log`;
CREATE DATABASE `:change_log` CHARACTER SET utf8mb4;
-- Changed tables that have no key.
CREATE TABLE `:change_log`.onebaton_whole (
  name VARCHAR(64) PRIMARY KEY, onebaton_used TINYINT NOT NULL DEFAULT 0) ENGINE=InnoDB;
-- Which tables go through the migrator whole.
CREATE TABLE `:change_log`.onebaton_tables (
  name VARCHAR(64) PRIMARY KEY, is_whole TINYINT NOT NULL) ENGINE=InnoDB;
-- Has a row while the next batch's database exists.
CREATE TABLE `:change_log`.onebaton_ready (is_ready TINYINT PRIMARY KEY) ENGINE=InnoDB;
