# Loaded into onedb before its own code, and after known_encodings.rb.

# Migrators write the current time into rows. With one time for a whole run of onebaton, all copies
# of a database are migrated to the same bytes, and can be compared.
Time.singleton_class.prepend(Module.new do
  def now(*)
    in_migrator = caller_locations(1, 1).first.path =~ %r{/onedb/(local|shared)/}
    in_migrator ? at(Integer(ENV.fetch('ONEBATON_TIME'))) : super
  end
end)

# A scratch copy is repaired while oned runs on another database. It needs no backup, for which onedb
# would put the password on a command line.
if ENV['ONEBATON_MODE'] == 'scratch'
  class OneDB
    prepend(Module.new do
      def backup(*) end
      def one_not_running(*) end
    end)
  end
end

# In a batch, the migrator to 7.0 reads the labelled objects from the index of labels.py. It gets
# those with equal labels as one object, whose id lists them all, such as "3,8,21".
module LabelIndex
  require 'delegate'

  class Database < SimpleDelegator
    def [](table)
      return super if table == :user_pool

      rows = super(:onebaton_labels).where(pool: table.to_s).order(:oid)
      SimpleDelegator.new(super).tap do |pool|
        pool.define_singleton_method(:each) do |&visit|
          rows.select_hash_groups(:body, :oid).each { |body, ids| visit.call({ oid: ids.join(','), body: body }) }
        end
      end
    end
  end

  # Replaces JSON while the migrator writes its lists of ids, which are by label and kind of object.
  module SeparateIds
    def self.generate(value)
      lists = value.is_a?(Hash) ? value.values.flat_map(&:values) : []
      lists.each { |ids| ids.replace(ids.join(',').split(',').sort_by(&:to_i)) }
      ::JSON.generate(value)
    end
  end

  def feature_6648
    return super unless (whole = @db).table_exists?(:onebaton_labels)

    @db = Database.new(whole)
    Migrator.const_set(:JSON, SeparateIds)
    super
    Migrator.send(:remove_const, :JSON)
    @db = whole
  end
end

# onedb drops its indexes first and creates them last. Of a batch, only the rows are used.
module KeptIndexes
  def delete_idx(*)
    super unless @db.table_exists?(:onebaton_labels)
  end

  def create_idx(*)
    super unless @db.table_exists?(:onebaton_labels)
  end
end

# A rehearsal compares the copy that is premigrated with one that has none of these shortcuts.
if ENV['ONEBATON_MODE'] == 'beside'
  module Migrator
    prepend LabelIndex, KnownEncodings
  end

  class OneDB
    prepend(Module.new do
      def upgrade(*)
        @backend.extend(KeptIndexes)
        super
      end
    end)
  end
end

# The proof of a rollback.
if ENV['ONEBATON_MODE'] == 'scratch'
  module Migrator
    prepend KnownEncodings
  end
end

# Each zone has the version of its own release in db_versioning. On a database that is marked as a
# slave's, onedb would leave that to the master.
if ENV['ONEBATON_ROLE'] != 'standalone' && ARGV.first == 'upgrade'
  class OneDBBacKEnd
    prepend(Module.new do
      def read_db_version
        super.merge(is_slave: false)
      end
    end)
  end
end

# Users and groups are the master's. Its own migration converts their labels for all zones.
if ENV['ONEBATON_ROLE'] == 'slave'
  module Migrator
    prepend(Module.new do
      def feature_6648; end
    end)
  end
end
