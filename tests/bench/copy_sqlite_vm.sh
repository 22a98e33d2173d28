#!/bin/sh
# Copies the newest virtual machine of a SQLite front-end, with its history, until there are COUNT.
# Prints the size of the database in MiB.
set -eu
: "${COUNT:?}"

systemctl stop opennebula.service
cd /var/lib/one
runuser -u oneadmin -- env GEM_PATH=/usr/share/one/gems: ruby - "$COUNT" <<'RUBY'
require 'sqlite3'

db = SQLite3::Database.new('one.db')
last = Integer(ARGV[0]) - 1
original = db.get_first_value('SELECT MAX(oid) FROM vm_pool')
{ 'vm_pool' => 'oid', 'history' => 'vid' }.each do |table, key|
  values = db.table_info(table).map { |column| column['name'] }.map do |name|
    next 'id' if name == key
    next name unless name.end_with?('body')

    ['<VM><ID>', '<OID>'].reduce(name) do |text, tag|
      "REPLACE(#{text}, '#{tag}#{original}<', '#{tag}' || id || '<')"
    end
  end
  db.execute("WITH RECURSIVE ids(id) AS
      (SELECT #{original + 1} UNION ALL SELECT id + 1 FROM ids WHERE id < #{last})
    INSERT INTO #{table} SELECT #{values.join(', ')} FROM ids, #{table} WHERE #{key} = #{original}")
end
db.execute("UPDATE pool_control SET last_oid = #{last} WHERE tablename = 'vm_pool'")
RUBY
systemctl start opennebula.service opennebula-flow.service opennebula-gate.service
# The scheduler's query scans all VMs. Until they are cached, that blocks the API for seconds.
runuser -u oneadmin -- onevm list >/dev/null
du -m one.db | cut -f 1
