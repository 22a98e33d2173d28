# Takes the place of OpenNebula's drivers in a clone or a sandbox, and reports each action as done. It
# speaks their line protocol (docs/opennebula.md, "The drivers' protocol"), and reaches only oned.
# Under the name "silent" it answers no request.
require 'cgi'
require 'net/http'
require 'securerandom'
require 'zlib'

IN_SANDBOX = ARGV.include?('--sandbox')
# Clients, such as OneFlow, expect to see the states on the way.
LATENCY_S = IN_SANDBOX ? 0 : 0.5
# For a host or a datastore that production has never measured.
NEW_HOST = "HYPERVISOR=kvm\nTOTALCPU=3200\nTOTALMEMORY=134217728\n" \
           "DS_LOCATION_TOTAL_MB=1048576\nDS_LOCATION_FREE_MB=1048576\nDS_LOCATION_USED_MB=0".freeze
NEW_DATASTORE = "TOTAL_MB=1048576\nFREE_MB=1048576\nUSED_MB=0".freeze

def encode(text)
  [text].pack('m0')
end

def field(xml, name)
  xml[%r{<#{name}>(?:<!\[CDATA\[)?(.*?)(?:\]\]>)?</#{name}>}m, 1].to_s
end

def call(method, *arguments)
  values = [File.read('/var/lib/one/.one/one_auth').strip, *arguments].map do |value|
    type = value.is_a?(Integer) ? 'i4' : 'string'
    "<param><value><#{type}>#{CGI.escapeHTML(value.to_s)}</#{type}></value></param>"
  end
  body = "<methodCall><methodName>one.#{method}</methodName><params>#{values.join}</params></methodCall>"
  port = File.binread('/etc/one/oned.conf')[/^PORT\s*=\s*(\d+)/, 1]
  Net::HTTP.start('127.0.0.1', port, nil, open_timeout: 30, read_timeout: 30) do |http|
    CGI.unescapeHTML(http.post('/RPC2', body, 'Content-Type' => 'text/xml').body)
  end
end

# Without SYSTEM_HOST, a host keeps production's capacity, PCI devices and NUMA nodes.
def monitor_host(id)
  host = call('host.info', id)
  cpu, memory, used_cpu, used_memory = %w[TOTAL_CPU TOTAL_MEM CPU_USAGE MEM_USAGE].map { |name| Integer(field(host, name)) }
  usage = "USEDCPU=#{used_cpu}\nFREECPU=#{[cpu - used_cpu, 0].max}\n" \
          "USEDMEMORY=#{used_memory}\nFREEMEMORY=#{[memory - used_memory, 0].max}"
  reports = { 'BEACON_HOST' => Time.now.to_i.to_s, 'MONITOR_HOST' => usage }
  reports['SYSTEM_HOST'] = NEW_HOST if cpu.zero?
  parts = reports.map { |name, text| "<#{name}>#{encode(text)}</#{name}>" }
  "<MONITOR_MESSAGES>#{parts.join}<TIMESTAMP>#{Time.now.to_i}</TIMESTAMP></MONITOR_MESSAGES>"
rescue StandardError
  '' # a failure would put the host into the state ERROR; monitord asks again
end

def act_on_vm(action, id, xml)
  case action
  when 'DEPLOY'
    # What the guest would tell OneGate, and a service may wait for.
    reports = !IN_SANDBOX && field(xml, 'REPORT_READY').casecmp?('yes')
    Thread.new { sleep 3; call('vm.update', id, 'READY=YES', 1) } if reports
    SecureRandom.uuid
  when 'SNAPSHOTCREATE' then "snap-#{SecureRandom.hex(4)}"
  when 'BACKUP' then "#{SecureRandom.hex(4)} 1 qcow2"
  when 'UPDATESG' then field(xml.sub(%r{<VM>.*</VM>}m, ''), 'SECURITY_GROUP_ID')
  when 'UPDATENIC' then field(xml, 'VIRTUAL_NETWORK_ID')
  end
end

def act_on_datastore(action, id, xml)
  case action
  when 'MONITOR'
    known = %w[TOTAL_MB FREE_MB USED_MB].map { |name| "#{name}=#{field(xml, name)}" }.join("\n")
    encode(field(xml, 'TOTAL_MB').to_i.zero? ? NEW_DATASTORE : known)
  when 'STAT' then 1024
  when 'CP' then "simulated-#{id} qcow2"
  when 'CLONE', 'MKFS' then "simulated-#{id}"
  when 'RESTORE', 'INCREMENT_FLATTEN' then raise 'a clone has no backup data'
  end
end

def act(action, id, xml)
  if action.end_with?('_MONITOR')
    report = action == 'START_MONITOR' ? monitor_host(id) : ''
    return "#{Time.now.to_i} #{encode(Zlib::Deflate.deflate(report)) unless report.empty?}"
  end
  sleep LATENCY_S
  $PROGRAM_NAME.end_with?('one_datastore') ? act_on_datastore(action, id, xml) : act_on_vm(action, id, xml)
end

$stdout.sync = true
requests = Queue.new
writing = Mutex.new
# oned serves 15 connections, and each host's monitoring takes one.
($PROGRAM_NAME.include?('one_im') ? 2 : 32).times do
  Thread.new do
    loop do
      action, id, payload = requests.pop
      result = begin
        "SUCCESS #{id} #{act(action, id.to_i, payload.to_s.unpack1('m'))}"
      rescue StandardError => e
        "FAILURE #{id} #{e.message.lines.first.chomp}"
      end
      writing.synchronize { $stdout.write("#{action} #{result}\n") }
    end
  end
end
$stdin.each_line do |line|
  # A request may have a status, which is a hyphen.
  action, id, *rest = line.split - ['-']
  # oned asks by a timer, and the answer would change a datastore during some trial.
  next if IN_SANDBOX && action == 'MONITOR'

  case action
  when 'INIT' then $stdout.write("INIT SUCCESS - -\n")
  when 'FINALIZE' then break
  when nil, 'DRIVER_CANCEL', 'BACKUPCANCEL' then next
  else requests << [action, id, rest.last] unless $PROGRAM_NAME.end_with?('silent')
  end
end
