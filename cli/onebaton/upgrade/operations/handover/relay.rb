# The API for the scripts of kept drivers, which would call a server that has stopped.
# Arguments: the virtual IP, and the API's port. It runs as oneadmin.
#
# While a spooler runs, oneadmin's one_endpoint leads here, and calls go to the virtual IP. During
# the downtime they wait. Afterwards they go to this machine again, for as long as a process lives
# that may have read that file.
require 'etc'
require 'socket'
require_relative 'processes'

VIP, PORT = ARGV
LINK = '/var/lib/one/.one/one_endpoint'
ENDPOINT = File.expand_path('endpoint')
# Many scripts ignore a call that fails, and continue with empty values.
WAIT_S = 86_400
# Only a call that reads may be sent twice.
READS = %r{<methodName>[\w.]+\.(info\w*|version|config)</methodName>}

def needed?
  !Dir.glob('/run/onebaton-drivers-*').empty?
end

def read_message(socket)
  head = socket.gets("\r\n\r\n") or raise EOFError
  size = head[/^content-length: *(\d+)/i, 1]&.to_i
  body = socket.read(size).to_s
  raise EOFError if size && body.bytesize < size

  head.gsub(/^(connection|keep-alive):.*\n/i, '').sub("\r\n", "\r\nConnection: close\r\n") + body
end

# Returns nil if the call may be sent again.
def call(request)
  is_sent = false
  Socket.tcp(needed? ? VIP : '127.0.0.1', PORT, connect_timeout: 2) do |server|
    # The virtual IP may leave its machine before the connection is closed.
    server.setsockopt(:SOCKET, :KEEPALIVE, true)
    { KEEPIDLE: 2, KEEPINTVL: 2, USER_TIMEOUT: 10_000 }.each { |name, value| server.setsockopt(:TCP, name, value) }
    is_sent = true
    server.write(request)
    read_message(server)
  end
rescue SystemCallError, IOError
  raise if !needed? || (is_sent && request !~ READS)
end

def serve(client)
  request = read_message(client)
  Processes.wait(WAIT_S, 0.5) do
    answer = call(request)
    # An interim answer restarts the client's timeout.
    client.write(answer || "HTTP/1.1 100 Continue\r\n\r\n")
    answer
  end
rescue SystemCallError, IOError
  nil
ensure
  client.close
end

def ticks
  File.read('/proc/uptime').to_f * Etc.sysconf(Etc::SC_CLK_TCK)
end

# Also a script that was running before may have read the file.
def list_clients(since)
  Processes.all.select do |pid, task|
    may_have_read = task.started >= since || Processes.command(pid).include?('/remotes/')
    pid != Process.pid && File.owned?("/proc/#{pid}") && may_have_read
  end.keys
end

listener = TCPServer.new('127.0.0.1', 0)
File.write(ENDPOINT, "http://127.0.0.1:#{listener.addr[1]}/RPC2")
Thread.new { loop { Thread.new(listener.accept) { |client| serve(client) } } }

clients = []
while needed? || clients.any?
  if needed?
    since = ticks
    while needed?
      File.symlink(ENDPOINT, LINK) unless File.symlink?(LINK) || File.exist?(LINK)
      sleep 0.25
    end
    File.unlink(LINK) if File.identical?(LINK, ENDPOINT)
    clients |= list_clients(since)
  end
  sleep 0.25
  clients.select! { |pid| Processes.alive?(pid) }
end
