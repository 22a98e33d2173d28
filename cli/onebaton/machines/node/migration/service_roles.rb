# Loaded into every onedb upgrade. The migrator to 7.0 turns the text of a role's template into JSON by
# splitting it at commas and dropping its quotes (docs/opennebula.md, "Migrators"). This reads the text
# as oned does. A rehearsal's trials show whether a service then gets the same VMs.
module ServiceRoles
  BLANK = /(?:\s|#[^\n]*)*/.freeze
  NAME = /#{BLANK}(\w+)[ \t]*=[ \t]*/.freeze

  class Reader
    def initialize(text)
      require 'strscan'
      @scanner = StringScanner.new(text)
    end

    # The values of each name; nil if oned could not read the text either.
    def statements
      found = {}
      while @scanner.scan(NAME)
        name = @scanner[1].upcase
        (found[name] ||= []) << (@scanner.skip(/\[/) ? vector : value)
      end
      @scanner.skip(BLANK)
      found if @scanner.eos? && found.values.flatten.all?
    end

    private

    def vector
      attributes = {}
      while @scanner.scan(NAME)
        name = @scanner[1].upcase
        attributes[name] = value
        break unless @scanner.skip(/#{BLANK},/)
      end
      attributes if @scanner.skip(/#{BLANK}\]/)
    end

    def value
      return @scanner[1].gsub('\\"', '"') if @scanner.scan(/"((?:\\"|[^"])*)"/)

      @scanner.scan(/[^=#\s,\[\]]*/)
    end
  end

  def upgrade_template_contents(text)
    statements = Reader.new(text.to_s).statements
    return super unless statements

    statements.transform_values { |values| values.one? && values.first.is_a?(String) ? values.first : values }
  end

  # OneFlow adds a service's inputs to the CONTEXT of its roles, and fails if that is a list.
  def feature_6680_6682
    super
    documents = @db[:document_pool]
    documents.where(type: [100, 101]).grep(:body, '%"CONTEXT":[{%').select_map(:oid).each do |id|
      document = nokogiri_doc(documents.where(oid: id).get(:body), 'document_pool')
      body = document.at_xpath('DOCUMENT/TEMPLATE/BODY').children[0]
      service = JSON.parse(body.content)
      service['roles'].each do |role|
        context = role.dig('template_contents', 'CONTEXT')
        has_inputs = [service, role].any? { |part| part['user_inputs']&.any? }
        role['template_contents']['CONTEXT'] = context.first if has_inputs && context.is_a?(Array)
      end
      body.content = service.to_json
      documents.where(oid: id).update(body: document.root.to_s)
    end
  end
end

module Migrator
  prepend ServiceRoles
end
