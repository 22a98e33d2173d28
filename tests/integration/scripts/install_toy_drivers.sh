#!/bin/sh
# Replaces oned by a program that only runs a transfer driver, and logs its lines to /tmp/received.
# A line "ID COMMAND" in /tmp/requests is a request; the command's output is the result's payload.
# A line in /tmp/events reaches a hook manager through another driver, and is run as a hook.
set -eu

mkdir -p /usr/lib/one/mads /etc/systemd/system/opennebula.service.d
cd /usr/lib/one/mads
# Ruby names a thread after its file.
cat >ActionManager.rb <<'RUBY'
def act(id, command)
  Thread.new { $stdout.syswrite("TRANSFER SUCCESS #{id} #{`#{command}`.strip}\n") }
end
RUBY
cat >OpenNebulaDriver.rb <<'RUBY'
Thread.new { $stdin.each_line { |line| act(*line.split(' ', 2)) } }.join
RUBY
printf "require_relative '%s'\n" ActionManager OpenNebulaDriver >one_tm.rb
cat >oned <<'RUBY'
#!/usr/bin/ruby
driver = IO.popen(%w[ruby /usr/lib/one/mads/one_tm.rb], 'r+')
events = IO.popen(%w[ruby /usr/lib/one/mads/one_hm.rb], 'r+')
Thread.new { File.open('/tmp/events', 'r+').each_line { |line| events.write(line) } }
Thread.new { File.open('/tmp/requests', 'r+').each_line { |line| driver.write(line) } }
driver.each_line { |line| File.write('/tmp/received', line, mode: 'a') }
RUBY
echo "STDIN.each_line { |line| File.write('/tmp/published', line) }" >one_hm.rb
echo "File.open('/tmp/published', 'r+').each_line { |line| Thread.new { system(line) } }" >hem.rb
printf '[Service]\nUser=oneadmin\nExecStart=/usr/bin/ruby %s\n' "$PWD/hem.rb" >/etc/systemd/system/opennebula-hem.service
# An API that answers one call, and a client with a short timeout.
cat >api.rb <<'RUBY'
require 'socket'
client = TCPServer.new(2633).accept
client.gets('</methodName>')
client.write("HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nanswer")
RUBY
cat >call.rb <<'RUBY'
require 'net/http'
url = URI(File.read('/var/lib/one/.one/one_endpoint'))
Net::HTTP.start(url.host, url.port, read_timeout: 6) { |http| puts http.post(url.path, '<methodName>one.vm.info</methodName>').body }
RUBY
chmod -R a+rx .
mkfifo -m 0666 /tmp/requests /tmp/events /tmp/published
printf '[Service]\nType=simple\nPIDFile=\nStartLimitInterval=0\nExecStopPost=\nExecStart=\nExecStart=%s\n' "$PWD/oned" \
    >/etc/systemd/system/opennebula.service.d/toy.conf
