# Lets OneFlow or OneGate load its code, which takes seconds, and then wait until this machine leads.
#
# It waits before it reads its first YAML file. That is its configuration at the latest, without
# which it can neither call oned nor listen. Nothing of the service is changed.
ENV.delete('RUBYOPT')

# Sinatra would load the first that is installed only when it starts.
def load_web_server
  return unless defined?(Sinatra::Base)

  Array(Sinatra::Base.server).find do |name|
    require name.downcase
    true
  rescue LoadError
    false
  end
end

TracePoint.new(:call) do |point|
  next unless point.method_id == :load_file

  point.disable
  load_web_server
  File.write("#{__dir__}/loaded/#{File.basename($PROGRAM_NAME, '-server.rb')}", '')
  until File.exist?("#{__dir__}/leads")
    abort 'the leader change was given up' unless File.directory?(__dir__)
    sleep 0.02
  end
rescue SignalException
  # OneGate would take it for an error in its configuration, and its unit would fail.
  exit!(0)
end.enable
