# onedb asks the server for a table's character set once for each row, which takes longer than
# migrating the row. A table gets another one only when it is created again.
module KnownEncodings
  def get_table_enconding(table = nil)
    (@known_encodings ||= {}).fetch(table) { @known_encodings[table] = super }
  end

  def create_table(*)
    @known_encodings = nil
    super
  end
end

# This check creates no table.
if ARGV.first(2) == %w[fsck --dry]
  module OneDBFsck
    prepend KnownEncodings
  end
end
