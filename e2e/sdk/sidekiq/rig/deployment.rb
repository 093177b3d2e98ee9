# frozen_string_literal: true

require "tmpdir"

require_relative "journal"
require_relative "preload"
require_relative "program"
require_relative "server"

# The application in shop, with its own Redis and, optionally, Fairlead.
class Deployment
  ROOT = File.expand_path("../shop", __dir__)
  MOVED_QUEUES = %w[default imports mailers].freeze
  QUEUES = [*MOVED_QUEUES, "legacy"].freeze
  LOG_LINES_MAX = 40

  attr_reader :directory, :journal, :server, :redis_program

  # The queues that later processes move to Fairlead. With nil, they do not load the adapter.
  attr_accessor :moved_queues

  # The directory from which later processes load the adapter. With nil, it is this tree's.
  attr_accessor :adapter_path

  # Yields a deployment, and kills its processes afterwards. Brief processes can do without garbage
  # collection, which would take a third of their CPU time.
  def self.open(collect_garbage: true)
    Dir.mktmpdir("sidekiq") do |directory|
      deployment = new(directory, collect_garbage)
      deployment.start_redis
      yield deployment
    ensure
      deployment&.kill
    end
  end

  def initialize(directory, collect_garbage)
    @directory = directory
    @collect_garbage = collect_garbage
    @journal = Journal.new(directory)
    @programs = {}
  end

  def start_redis
    port = Server.free_port
    @redis_url = "redis://127.0.0.1:#{port}"
    flags = ["--bind", "127.0.0.1", "--port", port.to_s, "--save", "", "--loglevel", "warning"]

    @redis_program = start("redis") { exec("redis-server", *flags) }
    @redis_program.await("its first answer") do
      redis("PING")
    rescue RedisClient::ConnectionError
      false
    end
  end

  # Installs the adapter. The default server is a new `fairlead dev`.
  def use_fairlead(server = nil)
    @server = server || DevServer.new(self).start
    @moved_queues = MOVED_QUEUES
  end

  def fairlead? = !server.nil?

  def redis(*command)
    client = RedisClient.new(url: @redis_url, timeout: Patience::SECONDS)
    client.call(*command)
  ensure
    client.close
  end

  # Starts the block in a new process of the application, like `rails runner`.
  def start_runner(env = {})
    start("runner", application_env.merge(env)) do
      run_initializers
      File.write("#{Process.pid}.result", JSON.generate([yield]))
    end
  end

  # Runs the block like start_runner, and returns its value after a conversion to JSON.
  def run(env = {}, &)
    runner = start_runner(env, &)
    runner.finish
    JSON.parse(File.read(File.join(directory, "#{runner.pid}.result"))).first
  end

  # By default no lease expires, so only the adapter can return a job. The command replaces the
  # preloaded process, and is given in the form that exec takes. The block runs in the worker.
  def start_worker(threads: 2, timeout: Patience::SECONDS, lease: "1h", command: nil)
    flags = ["-r", ROOT, "-c", threads.to_s, "-t", timeout.to_s, *QUEUES.flat_map { ["-q", _1] }]
    worker = start("worker", application_env.merge("FAIRLEAD_WORKER_LEASE" => lease)) do
      exec(*command, *flags) if command

      yield if block_given?
      run_sidekiq(flags)
    end
    worker.await("its start") { journal.names("worker started").include?(worker.pid) }
    worker
  end

  def start_puma(port)
    flags = ["-C", "#{ROOT}/config/puma.rb", "-b", "tcp://127.0.0.1:#{port}", "#{ROOT}/config.ru"]
    puma = start("puma", application_env) do
      require "puma/cli"
      run_initializers
      Puma::CLI.new(flags).run
    end
    puma.await("the start of its forks") { puma.output.scan(/Worker \d .* booted/).size == 2 }
    puma
  end

  def start(role, env = {})
    name = "#{role}-#{@programs.size}"

    # This completes a collection in progress, which each child would otherwise repeat.
    GC.disable
    @programs[name] = Program.new(File.join(directory, "#{name}.log"), env) do
      GC.enable if @collect_garbage
      yield
    end
  ensure
    GC.enable
  end

  def kill = @programs.values.reverse_each(&:kill)

  # The end of each log, without the backtraces that would fill it.
  def logs
    @programs.map do |name, program|
      lines = program.output.lines.grep_v(/\A\tfrom /)
      "--- #{name}\n#{lines.last(LOG_LINES_MAX).join}"
    end
  end

  private

  def run_initializers
    $LOAD_PATH.unshift(adapter_path) if adapter_path
    Dir["#{ROOT}/config/initializers/*.rb"].each { |path| load path }
  end

  def run_sidekiq(flags)
    require "sidekiq/cli"
    Sidekiq::CLI.instance.parse(flags)

    # Sidekiq's engine would have set this, had Rails booted in a worker.
    Sidekiq.default_configuration[:reloader] = Sidekiq::Rails::Reloader.new
    run_initializers
    Sidekiq::CLI.instance.run(warmup: false)
  end

  def application_env
    {
      "RIG_DIRECTORY" => directory,
      "REDIS_URL" => @redis_url,
      "SHOP_FAIRLEAD_QUEUES" => moved_queues&.join(" "),
      **server&.env.to_h
    }
  end
end
