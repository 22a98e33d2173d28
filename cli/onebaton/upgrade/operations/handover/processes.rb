# What /proc says about a process. One that has ended has no threads, no children and no command.
module Processes
  Task = Struct.new(:name, :state, :parent, :started)

  module_function

  def read(path)
    File.binread(path)
  rescue SystemCallError
    ''
  end

  def task(directory)
    found = read("#{directory}/stat").match(/\((.*)\) (.*)/m) or return
    fields = found[2].split
    Task.new(found[1], fields[0], fields[1].to_i, fields[19].to_i)
  end

  def all
    pairs = Dir.glob('/proc/[0-9]*').map { |path| [File.basename(path).to_i, task(path)] }
    pairs.select { |_, found| found && found.state != 'Z' }.to_h
  end

  def threads(pid)
    Dir.glob("/proc/#{pid}/task/*").map { |path| task(path) }.compact.reject { |one| one.state == 'Z' }
  rescue SystemCallError
    []
  end

  def alive?(pid)
    found = task("/proc/#{pid}")
    !found.nil? && found.state != 'Z'
  end

  def asleep?(pid)
    threads(pid).none? { |thread| 'RD'.include?(thread.state) }
  end

  def command(pid)
    read("/proc/#{pid}/cmdline").tr("\0", ' ')
  end

  def signal(name, pid)
    Process.kill(name, pid)
  rescue Errno::ESRCH
    nil
  end

  def now
    Process.clock_gettime(Process::CLOCK_MONOTONIC)
  end

  # Returns whether the block became true in time.
  def wait(seconds, pause = 0.002)
    deadline = now + seconds
    until yield
      return false if now > deadline

      sleep pause
    end
    true
  end
end
