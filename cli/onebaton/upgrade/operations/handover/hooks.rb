require_relative 'driver'

# The hook manager of a leader that is stopped, and the driver that sends it oned's events. Both
# outlive oned until the hook of its last event has ended (docs/opennebula.md, "The leader's services").
class Hooks
  # Between an event and its hook's process, the hook manager has no child for an instant.
  IDLE_S = 1
  # The hook manager begins further hooks only when a driver confirms the results of earlier ones.
  NEXT_DRIVER_S = 10
  LOCK = '/var/lock/one/one'.freeze

  def initialize(manager, driver)
    @manager = manager
    @driver = Driver.new('hook', driver) unless driver.zero?
  end

  # Call it when oned has ended. The hooks' results are discarded: they would only be logged.
  def finish
    return unless @driver

    ended = Time.now
    busy_until = Processes.now + IDLE_S
    while Processes.now < busy_until
      @driver.read_lines
      busy_until = [busy_until, Processes.now + IDLE_S].max if busy?
      # The next oned on this machine needs the driver's ports.
      busy_until = Processes.now + NEXT_DRIVER_S if started_since?(ended) && end_driver
      sleep 0.1
    end
    end_driver
  end

  private

  def busy?
    return true if Processes.alive?(@driver.pid) && !Processes.asleep?(@driver.pid)

    !Processes.asleep?(@manager) || Processes.all.any? { |_, task| task.parent == @manager }
  end

  def started_since?(time)
    File.mtime(LOCK) > time
  rescue Errno::ENOENT
    false
  end

  def end_driver
    Processes.alive?(@driver.pid) && Processes.signal('KILL', @driver.pid)
  end
end
