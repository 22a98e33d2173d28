-- Re-create the database of notes. change_log.py adds a table for each of the zone's tables.
DROP DATABASE IF EXISTS `:notes`;
CREATE DATABASE `:notes` CHARACTER SET utf8mb4;
-- Changed tables that have no key.
CREATE TABLE `:notes`.onebaton_whole (
  name VARCHAR(64) PRIMARY KEY, onebaton_used TINYINT NOT NULL DEFAULT 0) ENGINE=InnoDB;
-- Which tables go through the migrator whole.
CREATE TABLE `:notes`.onebaton_tables (
  name VARCHAR(64) PRIMARY KEY, is_whole TINYINT NOT NULL) ENGINE=InnoDB;
-- Has a row while the next batch's database exists.
CREATE TABLE `:notes`.onebaton_ready (is_ready TINYINT PRIMARY KEY) ENGINE=InnoDB;
