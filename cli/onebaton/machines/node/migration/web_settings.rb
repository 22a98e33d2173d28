# Loaded into every onedb upgrade. The Ruby Sunstone ends with 7.0, and FireEdge reads another section
# of users and groups (docs/opennebula.md, "The web interface"). This copies the settings that mean
# the same in both. It never replaces a setting of FireEdge's, and lists its copies for a rollback.
module WebSettings
  VIEWS = '/etc/one/fireedge/sunstone/views'.freeze
  # oned gives them to the group "users". Nobody chose them, so they take no view of FireEdge's away.
  BUILT_IN = { 'VIEWS' => 'cloud', 'DEFAULT_VIEW' => 'cloud' }.freeze

  # A node has the first file only if the old servers had the Ruby Sunstone. In a federation, users
  # and groups are shared with zones that still run the old release.
  def self.wanted?
    File.exist?('/etc/one/sunstone-views.yaml') && File.exist?("#{VIEWS}/sunstone-views.yaml") &&
      ENV['ONEBATON_ROLE'] == 'standalone'
  end

  def self.existing(names)
    names.to_s.split(',').map(&:strip) & Dir.children(VIEWS)
  end

  def self.of_user(old, _new, _row)
    { 'LANG' => old['LANG'], 'DEFAULT_VIEW' => existing(old['DEFAULT_VIEW']).first }
  end

  # FireEdge gives an administrator only GROUP_ADMIN_VIEWS, where the Ruby Sunstone added them.
  def self.of_group(old, new, row)
    old = old.reject { |name, value| BUILT_IN[name] == value } if row[:oid] == 1
    views, added = existing(old['VIEWS']), existing(old['GROUP_ADMIN_VIEWS'])
    of_members = [existing(new['VIEWS']), views, assigned(row[:name])].find(&:any?) || []
    {
      'VIEWS' => views.join(','),
      'GROUP_ADMIN_VIEWS' => added.any? ? (added | of_members).join(',') : nil,
      'DEFAULT_VIEW' => existing(old['DEFAULT_VIEW']).first,
      'GROUP_ADMIN_DEFAULT_VIEW' => existing(old['GROUP_ADMIN_DEFAULT_VIEW']).first
    }
  end

  def self.assigned(group)
    @file ||= YAML.safe_load(File.read("#{VIEWS}/sunstone-views.yaml"), aliases: true) || {}
    Array(@file.dig('groups', group) || @file['default'])
  end

  def feature_6648
    super
    return unless WebSettings.wanted?

    @db.transaction do
      carry_over(:user_pool, WebSettings.method(:of_user))
      carry_over(:group_pool, WebSettings.method(:of_group))
    end
  end

  private

  def carry_over(table, translate)
    @db[table].grep(:body, '%<SUNSTONE>%').all.each do |row|
      document = nokogiri_doc(row[:body], table.to_s)
      next unless (template = document.at_xpath('/*/TEMPLATE[SUNSTONE]'))

      old, new = %w[SUNSTONE FIREEDGE].map { |name| template.xpath("#{name}/*").to_h { |one| [one.name, one.text] } }
      missing = translate.call(old, new, row).reject { |name, value| value.to_s.empty? || new.key?(name) }
      next if missing.empty?

      section = template.at_xpath('FIREEDGE') || template.add_child(document.create_element('FIREEDGE'))
      missing.each { |name, value| section.add_child(document.create_element(name, value)) }
      copies = missing.map { |name, value| "#{name}=#{value}" }.join(';')
      template.xpath('SUNSTONE/COPIED_TO_FIREEDGE').remove
      template.at_xpath('SUNSTONE').add_child(document.create_element('COPIED_TO_FIREEDGE', copies))
      @db[table].where(oid: row[:oid]).update(body: document.root.to_s)
    end
  end
end

module Migrator
  prepend WebSettings
end
