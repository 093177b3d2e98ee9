# frozen_string_literal: true

# Measures Sidekiq on Fairlead beside Sidekiq on Redis. `make sidekiq` runs it, on Linux only.
require "etc"
require "optparse"
require "timeout"

require_relative "rig/deployment"

# The CPU time of a job that does nothing, in all processes that handle it.
class EmptyJobs
  THREADS = 4
  WARM_UP_JOBS = 200

  def initialize(shop)
    @shop = shop
    @worker = shop.start_worker(threads: THREADS, lease: "30s")
    @servers = [shop.redis_program, shop.server&.program].compact
    @rounds = 0
    measure(WARM_UP_JOBS)
  end

  # Returns microseconds per job.
  def measure(jobs)
    worker_before = cpu_seconds([@worker])
    servers_before = cpu_seconds(@servers)
    producer = produce(jobs)
    worker = cpu_seconds([@worker]) - worker_before
    servers = cpu_seconds(@servers) - servers_before

    {
      "CPU time for an empty job, us" => producer + worker + servers,
      "  in the producer" => producer,
      "  in the worker" => worker,
      "  in the servers" => servers
    }.transform_values { |seconds| seconds * 1e6 / jobs }
  end

  private

  # Returns the producer's CPU time, once the worker has reached the last job.
  def produce(jobs)
    last = "round-#{@rounds += 1}"
    seconds = @shop.run do
      Current.account = "acme"
      EmptyJob.perform_async # loads the code and connects

      began = Process.clock_gettime(Process::CLOCK_PROCESS_CPUTIME_ID)
      jobs.times { EmptyJob.perform_async }
      ImportJob.perform_async(last)
      Process.clock_gettime(Process::CLOCK_PROCESS_CPUTIME_ID) - began
    end
    @shop.journal.await("finished", last)
    seconds
  end

  # The total includes threads that have ended. Linux counts it in ticks.
  def cpu_seconds(programs)
    ticks = programs.sum do |program|
      fields = File.read("/proc/#{program.pid}/stat").rpartition(")").last.split
      fields.values_at(11, 12).sum(&:to_i)
    end
    ticks.fdiv(Etc.sysconf(Etc::SC_CLK_TCK))
  end
end

# One tenant's flood beside ten quiet tenants, which together send four jobs of 50 ms a second.
class Flood
  THREADS = 8
  MORE_THREADS = THREADS + Math.sqrt(THREADS).ceil
  JOB_SECONDS = 2
  QUIET_TENANTS = 10
  QUIET_JOB_SECONDS = 0.05
  QUIET_INTERVAL = 0.25
  LEAD_SECONDS = 5

  # The flood has enough jobs to fill THREADS for that many seconds. The quiet tenants start
  # earlier and go on until it has ended. Their waits count during the first half of those seconds.
  def initialize(shop, seconds, threads: THREADS)
    @journal = shop.journal
    @flood = Array.new(THREADS * seconds / JOB_SECONDS) { |number| "flood-#{number}" }
    @quiet = Array.new(seconds / 2 / QUIET_INTERVAL) { |number| "quiet-#{number}" }

    shop.start_worker(threads:, lease: "30s")
    @producer = shop.start_runner { produce }
  end

  def results
    @producer.await("the end of the flood") { (@flood + @quiet - @journal.finished).empty? }
    @producer.kill

    submitted, started, finished = %w[submitted started finished].map { times(_1) }
    waits = @quiet.map { |name| started.fetch(name) - submitted.fetch(name) }.sort
    p95 = waits[(waits.size * 0.95).ceil - 1]
    {
      "Quiet tenants' p95 wait beside #{JOB_SECONDS} s jobs, s" => p95,
      "Duration of the flood, s" => finished.values_at(*@flood).max - submitted.fetch(@flood.first)
    }
  end

  private

  def produce
    lead = (LEAD_SECONDS / QUIET_INTERVAL).to_i
    (-lead..).each do |number|
      @flood.each { |name| submit("noisy", name, JOB_SECONDS) } if number.zero?
      submit("quiet-#{number % QUIET_TENANTS}", "quiet-#{number}", QUIET_JOB_SECONDS)
      sleep QUIET_INTERVAL
    end
  end

  def submit(account, name, seconds)
    @journal.record("submitted", name)
    Current.set(account:) { SleepJob.perform_async(name, seconds) }
  end

  def times(event) = @journal.entries(event).to_h { |entry| [entry.name, entry.time] }
end

# Runs the measurements and prints their table.
class Bench
  SECONDS_MAX = 180

  def initialize(options)
    @options = options
  end

  def run
    puts format("%56<a>s%10<b>s%8<c>s", a: "Redis", b: "Fairlead", c: "Ratio")
    Timeout.timeout(SECONDS_MAX, nil, "over #{SECONDS_MAX} s: lower --jobs or --seconds") do
      deploy { |shops| empty_jobs(shops) } unless @options[:only] == "flood"
      deploy { |shops| flood(shops) } unless @options[:only] == "empty"
    end
  end

  private

  def deploy
    Deployment.open do |redis|
      deploy_fairlead { |fairlead| yield [redis, fairlead] }
    end
  end

  def deploy_fairlead
    Deployment.open do |shop|
      shop.use_fairlead
      yield shop

      bypassed = shop.redis("INFO", "commandstats").match?(/^cmdstat_(lpush|zadd):/)
      abort "Some jobs bypassed Fairlead, so the figures are wrong." if bypassed
    end
  end

  # The systems take turns, so that both meet the same disturbances.
  def empty_jobs(shops)
    systems = shops.map { |shop| EmptyJobs.new(shop) }
    rounds = Array.new(@options[:rounds]) { systems.map { _1.measure(@options[:jobs]) } }
    report(*rounds.transpose.map { |samples| medians(samples) }, digits: 0)
  end

  # All deployments run at once, since the jobs only sleep.
  def flood(shops)
    deploy_fairlead do |larger_shop|
      floods = shops.map { |shop| Flood.new(shop, @options[:seconds]) }
      floods << Flood.new(larger_shop, @options[:seconds], threads: Flood::MORE_THREADS)
      redis, equal, larger = floods.map(&:results)

      { Flood::THREADS => equal, Flood::MORE_THREADS => larger }.each do |threads, fairlead|
        puts "Redis on #{Flood::THREADS} threads, Fairlead on #{threads}:"
        report(redis, fairlead, digits: 3)
      end
    end
  end

  def medians(samples)
    samples.first.keys.to_h { |name| [name, samples.map { _1[name] }.sort[samples.size / 2]] }
  end

  def report(redis, fairlead, digits:)
    redis.each_key do |name|
      values = { name:, a: redis[name], b: fairlead[name], c: fairlead[name] / redis[name] }
      puts format("%-46<name>s%10.#{digits}<a>f%10.#{digits}<b>f%8.2<c>f", values)
    end
  end
end

options = { jobs: 2000, rounds: 3, seconds: 60 }
parser = OptionParser.new do |flags|
  flags.on("--only PART", %w[empty flood], "empty or flood")
  flags.on("--jobs NUMBER", Integer, "empty jobs in each round (2000)")
  flags.on("--rounds NUMBER", Integer, "rounds, of which the median counts (3)")
  flags.on("--seconds NUMBER", Integer, "for how long the flood could fill all threads (60)")
end
begin
  parser.parse!(into: options)
rescue OptionParser::ParseError => e
  abort "#{e.message}\n#{parser}"
end

{ jobs: 1, rounds: 1, seconds: 2 }.each do |name, minimum|
  abort "--#{name} must be at least #{minimum}" if options[name] < minimum
end
$stdout.sync = true
Bench.new(options).run
