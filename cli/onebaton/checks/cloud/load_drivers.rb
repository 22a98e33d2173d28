# Print a result of local.sh for each program in ARGV: whether all that it loads exists here. It runs
# none of them. OpenNebula's own libraries are followed too, because a release changes what they load.
REMOTES = '/var/lib/one/remotes'.freeze
ROOTS = [REMOTES, '/usr/lib/one/ruby', '/usr/lib/one/sh', '/usr/lib/one/mads'].freeze
OWN_FILES = ROOTS.flat_map { |root| Dir["#{root}/**/*"] }.group_by { |path| File.basename(path) }

class Missing < StandardError; end

# A line that is indented may never run.
class Loader
  def initialize
    @loaded = {}
    @has_own_paths = false
  end

  def load_ruby(file)
    return if @loaded[file]

    @loaded[file] = true
    File.binread(file).each_line do |line|
      @has_own_paths ||= line.match?(/^[^#]*(\$LOAD_PATH|\$:)\s*(<<|\.|\+=)/)
      how, name = line.match(/^(require|require_relative)[ (]+['"]([\w.\/-]+)['"]\)?\s*(#.*)?$/)&.captures
      next unless name

      name = name.delete_suffix('.rb')
      how == 'require' ? require_library(name, file) : require_file(name, file)
    end
  end

  # The directory of a file is usually computed, so any of its name counts.
  def load_shell(file)
    File.binread(file).scan(/^(?:source|\.) +["']?([^\n;|&#]*\/[\w.-]+)["']? *$/) do |(path)|
      is_there = path.start_with?('/') && !path.include?('$') ? File.exist?(path) : OWN_FILES.key?(File.basename(path))
      raise Missing, "there is no #{File.basename(path)}" unless is_there
    end
  end

  private

  def require_file(name, file)
    path = File.expand_path("#{name}.rb", File.dirname(File.realpath(file)))
    File.file?(path) ? load_ruby(path) : missing(name, file)
  end

  # Which directories a program adds to the load path is not known without running it.
  def require_library(name, file)
    own = @has_own_paths ? OWN_FILES.fetch("#{File.basename(name)}.rb", []).select { |path| path.end_with?("/#{name}.rb") } : []
    nearest = own.max_by { |path| path.chars.zip(file.chars).take_while { |one, other| one == other }.size }
    return load_ruby(nearest) if nearest
    return if $LOADED_FEATURES.include?("#{name}.rb") || Gem.find_files(name).any? || Gem.find_files("#{name}.so").any?

    missing(name, file)
  end

  def missing(name, file)
    raise Missing, "#{file.delete_prefix("#{REMOTES}/")} cannot load #{name}"
  end
end

def find_problem(file)
  case File.open(file, 'rb') { |stream| stream.gets(200) }.to_s
  when /\A#!.*ruby/
    RubyVM::InstructionSequence.compile_file(file)
    Loader.new.load_ruby(file)
  when /\A#!.*sh\b/ then Loader.new.load_shell(file)
  end
  nil
rescue Missing => e
  e.message
rescue SyntaxError
  "Ruby #{RUBY_VERSION} finds a syntax error"
end

# A driver that the operator has left out is missing on purpose.
ARGV.select { |file| File.readable?(file) }.each do |file|
  problem = find_problem(file)
  puts ["driver:#{file.delete_prefix("#{REMOTES}/")}", '', problem ? 'absent' : 'ok', problem].join("\t")
end
