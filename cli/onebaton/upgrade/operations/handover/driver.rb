require_relative 'processes'

# One driver of oned. While its two pipes are held open here, it outlives oned.
class Driver
  F_SETPIPE_SZ = 1031
  # Room for the requests that oned sends while the driver is stopped.
  PIPE_BYTES = 1 << 20

  attr_reader :pid, :output

  def initialize(kind, pid)
    @kind = kind
    @pid = pid
    @rest = ''.b
    as_owner do
      @input = File.open("/proc/#{pid}/fd/0", File::WRONLY | File::NONBLOCK)
      @output = File.open("/proc/#{pid}/fd/1", File::RDONLY | File::NONBLOCK)
    end
    @input.fcntl(F_SETPIPE_SZ, PIPE_BYTES)
  end

  # Its scripts keep running. It is not stopped while it collects the output of one that has ended,
  # for which it allows only 0.1 s.
  def stop
    Processes.wait(0.2) { Processes.asleep?(pid) }
    Processes.signal('STOP', pid)
  end

  def resume
    Processes.signal('CONT', pid)
  end

  # The whole lines that it has written since the last call, each after its kind.
  def read_lines
    while (part = output.read_nonblock(1 << 16, exception: false)).is_a?(String)
      @rest << part
    end
    *lines, rest = @rest.split("\n", -1)
    @rest = rest || ''.b
    lines.grep_v(/\AMONITOR /).map { |line| "#{@kind}\t#{line}\n" }
  end

  # Each action has a thread, which Ruby names after the file that started it. Nobody waits for the
  # monitoring of a datastore or marketplace.
  def busy?(processes)
    actions = Processes.threads(pid).count { |thread| thread.name.start_with?('ActionManager') }
    monitors = processes.count do |child, task|
      task.parent == pid && Processes.command(child) =~ %r{/remotes/[^ /]+/[^ /]+/monitor }
    end
    actions > monitors || !Processes.asleep?(pid)
  end

  private

  # In a container, root may not open the descriptors of another user's process. They belong to root
  # if Ruby has a file capability, as on a miniONE.
  def as_owner
    owner = File.stat("/proc/#{pid}/fd")
    Process::Sys.setegid(owner.gid)
    Process::Sys.seteuid(owner.uid)
    yield
  ensure
    Process::Sys.seteuid(0)
    Process::Sys.setegid(0)
  end
end
