# A read-only client for OpenNebula's SQLite file. It is in Ruby because onedb is, so every
# front-end with SQLite can run it. Arguments: the file, and one of these modes:
#
#   query  run the statements on standard input, and print rows as `mariadb --batch` does
#   dump   print the whole database as statements for MariaDB
#   check  read every row, and print nothing
#
# A reader blocks oned's writes, and oned gives up after 2.5 s. So nothing is printed while a
# statement runs, and tables are read in pages. A dump is therefore no snapshot: a comparison
# (row_sync.py) has to follow it.
require 'digest'
require 'sqlite3'

PAGE_ROWS = 500
# oned writes this number for "no index". SQLite can only keep it as a float.
NO_INDEX = 2**64 - 1
ESCAPES = { "\0" => '\0', "\t" => '\t', "\n" => '\n', '\\' => '\\\\' }.freeze

# The functions of MariaDB that onebaton's statements use, and the digest of row_sync.py.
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

def definitions(db, type)
  db.execute("SELECT name, sql FROM sqlite_master
    WHERE type = '#{type}' AND sql IS NOT NULL AND name NOT LIKE 'sqlite%'")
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

def check(db)
  definitions(db, 'table').each { |table, _| each_page(db, table) { nil } }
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
  warn "ERROR 11 (SQLite): #{e.message}"
  exit 90
rescue SQLite3::Exception => e
  abort "ERROR 1 (SQLite): #{e.message}"
end
