# Binds to each LDAP server with the encryption and the account of ldap_auth.conf, as the driver does.
require 'net/ldap'
require 'timeout'
require 'yaml'

text = File.read('/etc/one/auth/ldap_auth.conf')
settings = YAML.respond_to?(:unsafe_load) ? YAML.unsafe_load(text) : YAML.load(text)
servers = settings.values.select { |server| server.is_a?(Hash) && server[:host] }
threads = servers.map do |server|
  options = { host: server[:host], port: (server[:port] || 389).to_i, encryption: server[:encryption] }
  if server[:user] && server[:password]
    options[:auth] = { method: server[:auth_method] || :simple, username: server[:user], password: server[:password] }
  end
  Thread.new do
    ldap = Net::LDAP.new(options.compact)
    problem = begin
      Timeout.timeout(5 * ARGV[0].to_i) { ldap.get_operation_result.message unless ldap.bind }
    rescue StandardError => e
      e.message.lines.first.strip
    end
    ["ldap:#{server[:host]}", "bind:#{options[:port]}", problem ? 'absent' : 'ok', problem].join("\t")
  end
end
puts threads.map(&:value)
