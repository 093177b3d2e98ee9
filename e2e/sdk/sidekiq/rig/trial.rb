# frozen_string_literal: true

require "minitest"

require_relative "deployment"

# A trial runs on Redis and then on Fairlead, and both must run the same jobs.
#
# A job's name begins with its tenant, as in acme/import. The server's own list of jobs then shows
# whether the adapter chose the right one.
class Trial < Minitest::Test
  UNFINISHED_STATES = %w[delayed ready running].freeze

  # The names of the jobs in the queue that is not moved.
  ON_REDIS = %r{/legacy\z}

  # The names of the jobs in the order of events, and the value of the trial's block.
  Outcome = Struct.new(:started, :finished, :value)

  private

  # The deployment of the current run.
  attr_reader :shop

  def journal = shop.journal

  # Runs the block on each system, and checks that each job started and finished equally often.
  def compare(...)
    redis, fairlead = on_both(...)
    assert_same_jobs redis.started, fairlead.started, "the jobs that started"
    assert_same_jobs redis.finished, fairlead.finished, "the jobs that finished"
    [redis, fairlead]
  end

  # A failure names only the jobs whose counts differ.
  def assert_same_jobs(expected, actual, description)
    counts = (expected | actual).to_h { |name| [name, [expected.count(name), actual.count(name)]] }
    differences = counts.reject { |_, (want, got)| want == got }
    assert_empty differences, "the expected and actual counts of #{description}"
  end

  # Returns the outcomes on Redis and on Fairlead. Only jobs whose names match may_bypass may run
  # without passing through Fairlead.
  def on_both(server: nil, may_bypass: ON_REDIS, &trial)
    [deploy(&trial), on_fairlead(server:, may_bypass:, &trial)]
  end

  def on_fairlead(server: nil, may_bypass: ON_REDIS)
    deploy do
      shop.use_fairlead(server)
      yield.tap { check_server(may_bypass) }
    end
  end

  def deploy
    Deployment.open(collect_garbage: false) do |deployment|
      @shop = deployment
      value = yield
      check_redis_is_empty
      Outcome.new(journal.started, journal.finished, value)
    rescue Minitest::Assertion, StandardError
      warn "#{name} failed on #{shop.fairlead? ? "Fairlead" : "Redis"}.", *shop.logs
      warn "Started: #{journal.started.tally}", "Finished: #{journal.finished.tally}"
      raise
    end
  end

  def check_redis_is_empty
    assert_empty shop.redis("KEYS", "queue:*"), "the queues with jobs left in Redis"
    assert_equal 0, shop.redis("EXISTS", "retry", "schedule", "dead"), "the sets with jobs left"
  end

  def check_server(may_bypass)
    jobs = shop.server.jobs
    assert_empty jobs.select { UNFINISHED_STATES.include?(_1.state) }, "the jobs left in Fairlead"

    jobs_by_jid = jobs.group_by(&:jid)
    journal.entries("started").each do |run|
      tenants = jobs_by_jid.fetch(run.jid, []).map(&:tenant).uniq
      next if tenants.empty? && run.name.match?(may_bypass)

      assert_equal [run.name[%r{\A[^/]+}]], tenants, "the tenant of #{run.name} in Fairlead"
    end
  end

  # Stops the worker once the jobs have finished, and checks that no other job has.
  def drain(worker, names)
    worker.await("the end of #{names.size} jobs") { (names - journal.finished).empty? }
    worker.stop
    assert_same_jobs names, journal.finished.uniq, "the jobs that finished"
  end

  # Processes that start in the block do not load the adapter.
  def without_adapter
    queues = shop.moved_queues
    shop.moved_queues = nil
    yield
  ensure
    shop.moved_queues = queues
  end

  # Calls the block in the application, as a request of that account would.
  def as(account, &) = Current.set(account:, &)

  # Enqueues a native job for each name, on behalf of the tenant in that name.
  def enqueue(names, gate: nil, queue: "default")
    names.each do |name|
      as(name[%r{\A[^/]+}]) { ImportJob.set(queue:).perform_async(name, gate) }
    end
  end

  # Fairlead rejects acme's jobs during the block.
  def rejecting_acme
    shop.server.operate("tenant", "pause", "acme", "--reject")
    yield
    shop.server.operate("tenant", "resume", "acme")
  end

  # Makes the released gem index its rejected jobs, as a worker that has just stopped would.
  def announce_resubmitter = shop.redis("SET", "fairlead:resubmitter", 1)

  # Skips the wait of all members of a sorted set.
  def make_due(set) = shop.redis("ZUNIONSTORE", set, 1, set, "WEIGHTS", 0)

  def numbered(prefix, count) = (1..count).map { |number| "#{prefix}-#{number}" }

  # The names of a CheckoutJob and its descendants.
  def checkout(name)
    [name, *%w[native bulk-1 bulk-2 legacy active active/native mail].map { "#{name}/#{_1}" }]
  end
end
