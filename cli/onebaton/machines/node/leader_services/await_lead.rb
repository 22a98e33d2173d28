# Lets OneFlow or OneGate load its code, which takes seconds, and then wait until this machine leads.
#
# It waits when it has created its CloudAuth object. It needs that object to call oned, and listens
# only afterwards. Nothing of the service is changed.
require 'timeout'

module AwaitLead
  NAME = File.basename($PROGRAM_NAME, '-server.rb')
  # Seconds for the other service to load, and for all logins.
  LOAD_S = 10
  LOGINS_S = 10

  module_function

  def leads?
    abort 'the leader change was given up' unless File.directory?(__dir__)
    File.exist?("#{__dir__}/leads")
  end

  # Sinatra would load the first that is installed only when it starts.
  def load_web_server
    Array(Sinatra::Base.server).find do |name|
      require name.downcase
      true
    rescue LoadError
      false
    end
  end

  # A service's token depends on the second in which it creates its CloudAuth object, and oned
  # remembers one token for each user. So the services continue in the same second.
  def wait_for_other_service
    File.write("#{__dir__}/loaded/#{NAME}", '')
    marks = File.read("#{__dir__}/services").split.map { |name| "#{__dir__}/loaded/#{name}" }
    deadline = Time.now + LOAD_S
    sleep 0.02 until marks.all? { |mark| File.exist?(mark) } || leads? || Time.now > deadline
    latest = marks.select { |mark| File.exist?(mark) }.map { |mark| File.mtime(mark).to_f }.max
    sleep 0.02 until Time.now.to_f >= (latest + 0.1).ceil || leads?
  end

  # Until oned knows a token, each request with it starts a login driver and keeps a connection.
  # The guests that have waited for the new leader would all do that at once.
  def log_in_ahead(cloud_auth)
    deadline = Time.now + LOGINS_S
    # Without a name, it is the service's own user.
    [nil, *File.readlines("#{__dir__}/owners", chomp: true)].each do |user|
      break if leads? || Time.now > deadline

      Timeout.timeout(LOGINS_S) { OpenNebula::User.new_with_id(-1, cloud_auth.client(user)).info }
    end
  rescue StandardError => e
    warn "no login ahead of the leader change: #{e.class}"
  end

  def wait_for_lead
    File.write("#{__dir__}/ready/#{NAME}", '')
    sleep 0.02 until leads?
  end

  # Run the block once, when CloudAuth's constructor is called (:call) or ends (:return).
  def at_constructor(event)
    TracePoint.new(event) do |point|
      next unless point.method_id == :initialize && point.defined_class.name == 'CloudAuth'

      point.disable
      yield point.self
    rescue SignalException
      # The service would take it for an error, and its unit would fail.
      exit!(0)
    end.enable
  end
end

ENV.delete('RUBYOPT')
AwaitLead.at_constructor(:call) do
  AwaitLead.load_web_server
  AwaitLead.wait_for_other_service
  AwaitLead.at_constructor(:return) do |cloud_auth|
    AwaitLead.log_in_ahead(cloud_auth) if AwaitLead::NAME == 'onegate'
    AwaitLead.wait_for_lead
  end
end
