# A client for OpenNebula's SQLite file. It is in Ruby because onedb is, so every
# front-end with SQLite can run it. Arguments: the file, and one of these modes:
#
#   query  run the statements on standard input, and print rows as `mariadb --batch` does
#   write  the same, for statements that change a database whose oned is stopped
#   dump   print the whole database as statements for MariaDB
#   check  read every row, and print each value that MariaDB cannot store unchanged and distinct
#   copy   copy the database to the file that standard input names
#   track, untrack  add or remove the change log of row_sync.py
#
# A reader blocks oned's writes, and oned gives up after 2.5 s. So nothing is printed while a
# statement runs, and tables are read in pages. A dump is therefore no snapshot: a comparison
# (row_sync.py) has to follow it.
require 'digest'
require 'sqlite3'

PAGE_ROWS = 500
LOG = 'onebaton_changes'.freeze
# Older entries are deleted, so a log that a killed run has left does not grow.
LOG_ROWS = 100_000
# oned writes this number for "no index". SQLite can only keep it as a float.
NO_INDEX = 2**64 - 1
NUMBERS = {
  'BOOLEAN' => -128..127, 'INTEGER' => -2**31...2**31, 'INT' => -2**31...2**31,
  'BIGINT' => -2**63...2**63, 'BIGINT UNSIGNED' => 0..NO_INDEX
}.freeze
TEXT_BYTES = { 'TEXT' => 2**16 - 1, 'MEDIUMTEXT' => 2**24 - 1 }.freeze
ESCAPES = { "\0" => '\0', "\t" => '\t', "\n" => '\n', '\\' => '\\\\' }.freeze

# The functions of MariaDB that onebaton's statements use, and the digest of digests.py.
def define_functions(db)
  db.define_function('VERSION') { 'SQLite' }
  db.define_function('IF') { |test, yes, no| test && test != 0 ? yes : no }
  db.define_function('EXTRACTVALUE') do |xml, path|
    require 'nokogiri'
    @parsed = [xml, Nokogiri::XML(xml)] unless @parsed && @parsed[0] == xml
    @parsed[1].xpath(path).map(&:text).join(' ')
  end
  db.define_function('ROW_DIGEST') do |*values|
    parts = values.map { |value| value.nil? ? '-' : Digest::MD5.hexdigest(value.to_s) }
    Digest::MD5.hexdigest(parts.join)[0, 16].force_encoding('UTF-8')
  end
end

def field(value)
  value.nil? ? 'NULL' : value.to_s.b.gsub(/[\0\t\n\\]/n, ESCAPES)
end

def run(db, text)
  until text.strip.empty?
    statement = db.prepare(text.force_encoding('UTF-8'))
    text = statement.remainder.b
    next if statement.closed?

    rows = statement.to_a
    statement.close
    rows.each { |row| puts row.map { |value| field(value) }.join("\t") }
  end
  $stdout.flush
end

def query(db)
  define_functions(db)
  text = ''.b
  $stdin.each_line do |line|
    text << line
    next unless db.complete?(text)

    run(db, text)
    text = ''.b
  end
  run(db, text)
end

def write(db)
  db.execute('PRAGMA query_only = OFF')
  query(db)
end

def definitions(db, type)
  db.execute("SELECT name, sql FROM sqlite_master
    WHERE type = '#{type}' AND sql IS NOT NULL AND name NOT LIKE 'sqlite%' AND name <> '#{LOG}'")
end

def each_page(db, table)
  rest = ''
  loop do
    rows = db.execute(%(SELECT rowid, * FROM "#{table}" #{rest} ORDER BY rowid LIMIT #{PAGE_ROWS}))
    break if rows.empty?

    rest = "WHERE rowid > #{rows.last.first}"
    yield rows.map { |row| row.drop(1) }
  end
end

def literal(value)
  return 'NULL' if value.nil?
  return "UNHEX('#{value.unpack('H*').first}')" if value.is_a?(String)

  value >= NO_INDEX ? NO_INDEX.to_s : value.to_s
end

# oned creates its tables by the same statements in both databases.
def dump(db)
  puts "SET sql_mode = 'ANSI_QUOTES,STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO', autocommit = 0;"
  definitions(db, 'table').each do |table, create|
    puts "#{create};"
    each_page(db, table) do |rows|
      rows.each { |row| puts %(REPLACE INTO "#{table}" VALUES (#{row.map { |v| literal(v) }.join(',')});) }
      puts 'COMMIT;'
    end
  end
  definitions(db, 'index').each { |_, create| puts "#{create};" }
  puts '-- Dump completed'
end

def copy(db)
  target = SQLite3::Database.new($stdin.read.chomp)
  target.execute('PRAGMA synchronous = OFF')
  definitions(db, 'table').each do |table, create|
    target.execute(create)
    each_page(db, table) do |rows|
      insert = %(REPLACE INTO "#{table}" VALUES (#{(['?'] * rows.first.size).join(',')}))
      target.transaction { rows.each { |row| target.execute(insert, row) } }
    end
  end
  definitions(db, 'index').each { |_, create| target.execute(create) }
end

# SQLite stores any value in any column. Returns why MariaDB's column of this type does not.
def misfit(value, type, is_key)
  return (is_key ? 'it is NULL in the primary key' : nil) if value.nil?

  if (range = NUMBERS[type])
    return 'it is not a whole number' if value.is_a?(String) || value != value.floor

    return range.cover?([value, NO_INDEX].min) ? nil : "it is out of range for #{type}"
  end
  text = value.to_s.dup.force_encoding('UTF-8')
  return 'it is not valid UTF-8' unless text.valid_encoding? || type.include?('BLOB')
  return "it is longer than #{type} allows" if text.bytesize > TEXT_BYTES.fetch(type, Float::INFINITY)

  "it is longer than #{type} allows" if type =~ /CHAR\((\d+)\)/ && text.length > $1.to_i
end

# The positions of the columns of each unique index.
def unique_columns(db, table)
  unique = db.execute(%(PRAGMA index_list("#{table}"))).select { |index| index[2] == 1 }
  unique.map { |index| db.execute(%(PRAGMA index_info("#{index[1]}"))).map { |column| column[1] } }
end

def check(db)
  definitions(db, 'table').each do |table, _|
    columns = db.execute(%(PRAGMA table_info("#{table}")))
    key = columns.select { |column| column[5] > 0 }
    # Text and a blob with the same bytes are two values here, and one there.
    seen = unique_columns(db, table).map { |places| [places, {}] }
    each_page(db, table) do |rows|
      rows.each do |row|
        wrong = columns.map { |at, name, type, _, _, pk| [name, misfit(row[at], type.upcase, pk > 0)] }
        seen.each do |places, values|
          value = row.values_at(*places)
          next unless value.all? && value.any?(String)

          bytes = value.map { |part| part.to_s.b }
          wrong << [columns[places.first][1], 'another row has the same bytes'] if values[bytes]
          values[bytes] = true
        end
        wrong.select(&:last).each do |column, problem|
          id = key.map { |at, name| "#{name} #{row[at].to_s.scrub('?')[0, 128]}" }.join(', ')
          puts ['misfit', table, id, column, problem].map { |value| field(value) }.join("\t")
        end
      end
    end
  end
end

# One transaction: with a trigger and without its table, every write of oned would fail.
def change_schema(db, statements)
  return if statements.empty?

  db.execute('PRAGMA query_only = OFF')
  # While this waits for a reader, it blocks oned.
  db.busy_timeout = 1000
  attempts = 0
  begin
    db.transaction(:exclusive) { statements.each { |statement| db.execute(statement) } }
  rescue SQLite3::BusyException
    sleep 1
    (attempts += 1) < 10 ? retry : raise
  end
end

# By name, because a trigger moves along if its table is renamed.
def removals(db)
  db.execute(%(SELECT 'DROP ' || type || ' "' || name || '"' FROM sqlite_master
    WHERE name GLOB '#{LOG}*' ORDER BY type DESC)).flatten
end

def triggers(db, table)
  key = db.execute(%(PRAGMA table_info("#{table}"))).select { |column| column[5] > 0 }.sort_by(&:last)
  # A REPLACE that evicts a row by another unique value fires no trigger for that row.
  return [] if key.empty? || (unique_columns(db, table) - [key.map(&:first)]).any?
  return [] if table =~ /_monitoring$|\W/ || key.any? { |column| column[2] !~ /INT/i }

  { INSERT: %w[NEW], UPDATE: %w[OLD NEW], DELETE: %w[OLD] }.map do |event, sides|
    keys = sides.map { |side| key.map { |_, name| %(HEX(#{side}."#{name}")) }.join(" || ',' || ") }
    "CREATE TRIGGER #{LOG}_#{table}_#{event} AFTER #{event} ON #{table} BEGIN INSERT INTO #{LOG} " \
      "(name, row_key) #{keys.map { |text| "SELECT '#{table}', #{text}" }.join(' UNION ')}; END"
  end
end

def track(db)
  change_schema(db, [
    *removals(db),
    "CREATE TABLE #{LOG} (id INTEGER PRIMARY KEY, name VARCHAR(64), row_key VARCHAR(255))",
    "INSERT INTO #{LOG} VALUES (0, '', '')",
    "CREATE TRIGGER #{LOG}_limit AFTER INSERT ON #{LOG} BEGIN DELETE FROM #{LOG} WHERE id <= NEW.id - #{LOG_ROWS}; END",
    *definitions(db, 'table').flat_map { |table, _| triggers(db, table) }
  ])
end

def untrack(db)
  change_schema(db, removals(db))
end

file, mode = ARGV
[$stdin, $stdout].each(&:binmode)
begin
  # Not read-only: after a kill of oned, the first reader has to roll back its last transaction.
  db = SQLite3::Database.new(file)
  db.busy_timeout = 30_000
  db.execute('PRAGMA query_only = ON')
  send(mode, db)
rescue SQLite3::CorruptException, SQLite3::NotADatabaseException => e
  # As errors.sh does.
  warn ['onebaton-error', 'refused', 'sqlite-corrupt', 'the SQLite file of {host} is corrupt', '', e.message].join("\t")
  exit 80
rescue SQLite3::Exception => e
  abort "ERROR 1 (SQLite): #{e.message}"
end
