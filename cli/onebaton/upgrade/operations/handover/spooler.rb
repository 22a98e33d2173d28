# Lets the drivers of oned outlive it, and writes their results to a directory (docs/architecture.md).
# Arguments: that directory, this unit, the deadline factor, oned's process, the hook manager's and
# its driver's (0 if there is none), and KIND:PID of each other driver.
#
# While oned runs, it answers commands in the FIFO "commands":
#
#   check   only answer
#   hold    stop the drivers, so that oned gets no further result
#   commit  the same, right before the kill; it cannot be cancelled
#   kill    kill oned at a moment when it has stored all results, and sent all requests
#   cancel  undo everything; that also happens if no command follows
require_relative 'control_groups'
require_relative 'driver'
require_relative 'hooks'

class Spooler
  ARMED_S = 900
  HELD_S = 60
  # For how long a moment without work is waited for. That is downtime.
  SETTLE_S = 1.5
  # Between two actions, a driver has no thread for an instant.
  IDLE_S = 1

  def initialize(spool, unit, factor, oned, hook_manager, hook_driver, *drivers)
    @spool = spool
    @factor = factor.to_f
    @oned = oned.to_i
    @drivers = drivers.map { |word| word.split(':') }.map { |kind, pid| Driver.new(kind, pid.to_i) }
    @hooks = Hooks.new(hook_manager.to_i, hook_driver.to_i)
    @kept = [*@drivers.map(&:pid), hook_driver.to_i]
    @groups = ControlGroups.new(unit)
    @commands, @answers = %w[commands answers].map { |name| File.open(name, 'r+') }
    @database = IO.popen(%w[bash database.sh], 'r+')
  end

  def run
    @groups.take(@oned, @kept)
    last_applied
    @answers.syswrite("ready\n")
    obey
    @drivers.each(&:resume)
    @database.close_write
    return @groups.give_back if Processes.alive?(@oned)

    hooks = Thread.new { @hooks.finish }
    save_operations
    collect
    hooks.join
    # At the end of its input, a driver would carry out a request that oned has not written whole.
    @drivers.each { |driver| Processes.signal('KILL', driver.pid) if Processes.alive?(driver.pid) }
  end

  private

  def obey
    @deadline = Processes.now + (ARMED_S * @factor)
    while Processes.alive?(@oned) && Processes.now < @deadline
      next unless IO.select([@commands], nil, nil, 0.05)

      case command = @commands.gets.chomp
      when 'hold', 'commit' then hold
      when 'kill' then kill
      when 'cancel' then @deadline = 0 unless @is_committed
      end
      @is_committed ||= command == 'commit'
      @answers.syswrite("#{command}\n")
    end
    warn 'cancelled, because no command came in time' if @deadline.between?(1, Processes.now)
  ensure
    File.unlink('commands')
  end

  def hold
    @drivers.each(&:stop)
    @groups.take(@oned, @kept)
    @deadline = Processes.now + (HELD_S * @factor)
  end

  def kill
    began = Processes.now
    is_idle = Processes.wait(SETTLE_S) { idle? }
    Processes.signal('KILL', @oned)
    warn format('oned was %s after %.3f s', is_idle ? 'idle' : 'still busy', Processes.now - began)
  end

  # A thread of oned that has work is running, waits for the database, or waits for the followers
  # to confirm a record. Each is read twice, because work passes from one to the other.
  def idle?
    first = Processes.asleep?(@oned) && last_applied
    first && Processes.asleep?(@oned) && last_applied == first && Processes.asleep?(@oned)
  end

  # The end of Raft's log; nil if that is not applied yet, or if a statement is running.
  def last_applied
    @database.syswrite("\n")
    return unless IO.select([@database], nil, nil, SETTLE_S)

    pending, index = @database.gets.to_s.split
    index if pending == '0'
  rescue Errno::EPIPE
    nil
  end

  # The database does not change until a server starts here again. Without a complete list, no
  # result is delivered, and no operation is recovered until the drivers have finished.
  def save_operations
    File.open("#{@spool}/operations.new", 'w') do |file|
      next unless system('timeout', (120 * @factor).to_s, 'bash', '-euo', 'pipefail', 'stamps.sh', out: file)

      file.fsync
      File.rename(file.path, "#{@spool}/operations")
    end
  rescue SystemCallError => e
    warn e.message
  end

  def collect
    File.open("#{@spool}/results", 'ab') do |file|
      [@spool, File.dirname(@spool)].each { |path| File.open(path, &:fsync) }
      busy_at = Processes.now
      loop do
        processes = Processes.all
        busy_at = Processes.now if @drivers.any? { |driver| driver.busy?(processes) }
        is_over = Processes.now - busy_at >= IDLE_S
        append(file, @drivers.flat_map(&:read_lines).join)
        break if is_over

        sleep 0.25
      end
    end
  end

  # On a full disk, the drivers wait until there is room.
  def append(file, text)
    until text.empty?
      text = text.byteslice(file.syswrite(text)..-1)
      file.fsync
    end
  rescue Errno::ENOSPC, Errno::EDQUOT
    sleep 1
    retry
  end
end

Spooler.new(*ARGV).run
