# Loaded into onedb before its own code.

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
if ENV['ONEBATON_WAY'] == 'scratch'
  class OneDB
    prepend(Module.new do
      def backup(*) end
      def one_not_running(*) end
    end)
  end
end
