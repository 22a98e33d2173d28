# Stands between oned and its real scheduler driver in a sandbox. It passes requests to place VMs
# only while a trial asks for that, because the other trials choose their VMs' hosts themselves.
$stdout.sync = true
IO.popen(%w[/usr/bin/ruby /usr/lib/one/mads/one_sched.rb --placer rank --optimizer rank], 'w') do |driver|
  $stdin.each_line do |line|
    next if line.start_with?('OPTIMIZE')
    next if line.start_with?('PLACE') && !File.exist?('/run/one/scheduling')

    driver.write(line)
  end
end
