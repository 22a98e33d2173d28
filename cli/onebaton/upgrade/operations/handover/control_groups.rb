require_relative 'processes'

# Moves processes out of opennebula.service, all of whose processes end with oned, into this unit.
# With control groups of version 1, a unit has one group in each hierarchy.
class ControlGroups
  def initialize(unit)
    search = ['find', '/sys/fs/cgroup/', '-type', 'd', '-name', unit]
    own = IO.popen(search, err: File::NULL, &:read).split("\n")
    @pairs = own.map { |path| ["#{File.dirname(path)}/opennebula.service", path] }
    @pairs.select! { |theirs, _| File.directory?(theirs) }
    raise 'the control group of opennebula.service was not found' if @pairs.empty?
  end

  # Takes the drivers, their scripts, and the daemons that these have started, such as ssh's masters.
  # A script may start another process meanwhile.
  def take(oned, drivers)
    @pairs.each do |theirs, ours|
      50.times do
        pids = members(theirs).reject { |pid| ends_with?(oned, pid, drivers) }
        break if pids.empty?

        move(pids, ours)
      end
    end
  end

  def give_back
    @pairs.each { |theirs, ours| move(members(ours) - [Process.pid], theirs) }
  end

  private

  def ends_with?(oned, pid, drivers)
    pid = Processes.task("/proc/#{pid}")&.parent until [nil, oned, *drivers].include?(pid)
    pid == oned
  end

  def members(group)
    Processes.read("#{group}/cgroup.procs").split.map(&:to_i).select { |pid| Processes.alive?(pid) }
  end

  def move(pids, group)
    pids.each do |pid|
      File.write("#{group}/cgroup.procs", pid.to_s)
    rescue Errno::ESRCH
      next
    end
  end
end
