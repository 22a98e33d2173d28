# On a hypervisor: send one monitoring report now, as its running agent would within minutes.
# Arguments: the drivers' directory, the host's driver, its id, and the leader's MONITOR_ADDRESS.
#
# From OpenNebula 7.0.2 on, an agent keeps its settings in a file, so the report has the agent's own
# address and key. Without such an agent, nothing is sent.
require 'load_opennebula_paths'
require 'open3'
require 'rexml/document'

DRIVERS, DRIVER, HOST, ADDRESS = ARGV
AGENT = File.read("#{DRIVERS}/im/#{DRIVER}.d/monitord-client.rb")[/^DB_PATH *= *'(.+)'/, 1]
require "#{DRIVERS}/im/lib/monitord_client"

command = File.read("/proc/#{File.read("#{AGENT}/.monitor_client.pid").to_i}/cmdline").split("\0")
arguments = command.drop_while { |word| !word.end_with?('/monitord-client.rb') }.drop(1)
abort 'no agent of this host is running' unless arguments.first(2) == [DRIVER, HOST]

settings = File.read("#{AGENT}/config")
network = REXML::Document.new(settings).root.elements['NETWORK']
address, port, key = %w[MONITOR_ADDRESS PORT PUBKEY].map { |name| network.elements[name].text.to_s }
abort 'the agent may report to another machine' if address == 'auto' || address != ADDRESS

probes = Dir.glob("#{DRIVERS}/im/#{DRIVER}-probes.d/host/monitor/*").sort
report = probes.select { |path| File.file?(path) && File.executable?(path) }.map do |path|
  output, status = Open3.capture2(path, *arguments, stdin_data: settings)
  status.success? ? output : abort("#{path} failed")
end
key = key.empty? ? nil : OpenSSL::PKey::RSA.new(key.gsub(/-+(BEGIN|END)[^-]*-+/, '').unpack1('m'))
MonitorClient.new(address, port, HOST, pubkey: key).monitor_host_udp(true, report.join.strip)
