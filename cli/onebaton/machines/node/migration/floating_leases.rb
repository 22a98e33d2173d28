# Loaded into every onedb fsck. Before 7.2, fsck misreads the NICs of virtual routers, and its repair
# frees their floating addresses (docs/opennebula.md, "Back to an older release"). This corrects what it
# reads. No row is changed, and no finding is filtered out.
module FloatingLeases
  # oned stores a router's addresses with a prefix.
  module RouterNic
    ADDRESSES = %w[MAC IP IP6_GLOBAL IP6_LINK IP6_ULA].freeze

    def at_xpath(name, *)
      (super("VROUTER_#{name}") if ADDRESSES.include?(name)) || super
    end
  end

  # With FLOATING_ONLY, a router's VM has a random MAC address, and no lease.
  module UnleasedNic
    def at_xpath(name, *)
      super unless name == 'MAC'
    end
  end

  NICS = {
    '/VROUTER/TEMPLATE/NIC' => RouterNic,
    "/VM/TEMPLATE/NIC[AR_ID][not(IP)][translate(FLOATING_ONLY, 'yes', 'YES') = 'YES']" => UnleasedNic
  }.freeze

  def nokogiri_doc(body, *)
    return super unless body.to_s.b.include?('<FLOATING_')

    super.tap { |row| NICS.each { |path, reading| row.xpath(path).each { |nic| nic.extend(reading) } } }
  end

  # If a VM has the same address, the router's claim must not hide that conflict.
  def check_vrouter
    ranges = counters[:vnet].values.flat_map { |network| network[:ar_leases].values }
    of_vms = ranges.map(&:dup)
    super
    ranges.zip(of_vms) { |claims, earlier| claims.merge!(earlier) }
  end
end

module OneDBFsck
  prepend FloatingLeases
end
