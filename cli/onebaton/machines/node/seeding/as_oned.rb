# Reads OpenNebula's MySQL or MariaDB with the login of oned.conf, wherever the server is. It is in
# Ruby because onedb is: a front-end with a remote database may have no other client.
# Arguments: the path of oned.conf, and one of these modes:
#
#   check  read from each table, then print the database's character set, collation and size
#   dump   print one snapshot of the database as statements for MariaDB

# Above this size, the rows of a table continue in another statement.
STATEMENT_BYTES = 1 << 20
QUOTED = /"(?:\\"|[^"])*"/.freeze
# As in oned (Nebula.cc).
DEFAULTS = {
  'SERVER' => 'localhost', 'PORT' => '0', 'USER' => 'oneadmin', 'PASSWD' => 'oneadmin',
  'DB_NAME' => 'opennebula'
}.freeze

def read_login(file)
  text = File.binread(file).gsub(/(#{QUOTED})|#.*/, '\1')
  list = text[/^\s*DB\s*=\s*\[((?:#{QUOTED}|[^"\]])*)\]/i, 1] || ''
  pairs = list.scan(/(\w+)[ \t]*=[ \t]*(#{QUOTED}|[^\s,]*)/).map do |name, value|
    [name.upcase, value.start_with?('"') ? value[1..-2].gsub('\"', '"') : value]
  end
  DEFAULTS.merge(pairs.reject { |_, value| value.empty? }.to_h)
end

def connect(login)
  client = Mysql2::Client.new(
    host: login['SERVER'], port: login['PORT'].to_i, username: login['USER'],
    password: login['PASSWD'], database: login['DB_NAME'], encoding: 'utf8mb4',
    connect_timeout: 15 * ENV.fetch('DEADLINE_FACTOR', 1).to_i, as: :array, cast: false
  )
  # Values arrive as they are stored, whatever the character set of their column.
  client.query('SET NAMES binary')
  client.query("SET sql_mode = '', net_write_timeout = 3600")
  client.query('SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ')
  client.query('START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY')
  client
end

# MariaDB lacks the collations of MySQL 8. Neither replacement makes two different names collide.
def for_mariadb(text)
  text.gsub('utf8mb4_0900_ai_ci', 'utf8mb4_unicode_520_nopad_ci')
      .gsub(/utf8mb4_\w*0900_\w+/, 'utf8mb4_nopad_bin')
end

def list_tables(client)
  client.query("SHOW FULL TABLES WHERE table_type = 'BASE TABLE'").map { |name, _| quote(name) }
end

def quote(name)
  "`#{name.b.gsub('`', '``')}`"
end

def check(client)
  (['`zone_pool`'] | list_tables(client)).each { |table| client.query("SELECT * FROM #{table} LIMIT 1") }
  facts = client.query('SELECT @@character_set_database, @@collation_database,
    COALESCE(SUM(data_length + index_length), 0) FROM information_schema.tables WHERE table_schema = DATABASE()')
  puts for_mariadb(facts.first.join("\t"))
end

def dump_rows(client, table)
  result = client.query("SELECT * FROM #{table}", stream: true, cache_rows: false)
  insert = "INSERT INTO #{table} (#{result.fields.map { |name| quote(name) }.join(',')}) VALUES "
  size = 0
  result.each do |row|
    values = row.map { |value| value.nil? ? 'NULL' : "'#{client.escape(value).b}'" }.join(',')
    size += $stdout.write(size.zero? ? insert : ',', '(', values, ')')
    next if size < STATEMENT_BYTES

    puts ';'
    size = 0
  end
  puts ';' unless size.zero?
end

def dump(client)
  puts "SET NAMES binary; SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';"
  list_tables(client).each do |table|
    puts "#{for_mariadb(client.query("SHOW CREATE TABLE #{table}").first[1].b)};"
    dump_rows(client, table)
  end
  puts '-- Dump completed'
end

# As errors.sh does.
def fail_with(remedy, *details)
  problem = 'the database of {host} cannot be read with the login of its oned.conf'
  lines = details.map { |text| text.b.gsub(/\s+/, ' ') }
  warn ['onebaton-error', 'failed', 'database-unreadable', problem, remedy, *lines].join("\t")
  exit 80
end

file, mode = ARGV
$stdout.binmode
login = read_login(file)
begin
  require 'mysql2'
rescue LoadError => e
  fail_with('Install the package opennebula-rubygems there.', e.message)
end
begin
  send(mode, connect(login))
rescue Mysql2::Error => e
  fail_with(
    'Check that server, and the statement DB in /etc/one/oned.conf: a restart of oned would fail too.',
    "the database #{login['DB_NAME']} on #{login['SERVER']}, as the user #{login['USER']}", e.message
  )
end
