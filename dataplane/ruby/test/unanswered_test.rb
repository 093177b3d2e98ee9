# frozen_string_literal: true

require_relative "helper"
require "sidekiq/scheduled"

# Submissions get no answer. A job runs once for each copy that Fairlead accepts or Redis lists.
class UnansweredTest < AdapterTest
  FAULTS = %i[none request_lost response_lost bad_gateway outcome_unknown unreachable].freeze

  def setup
    super
    @accepted = []
    @keys = []
    @fault = -> { :none }
    @now = Time.now

    server.on("SubmitBatch") { |batch| faulty { { results: batch["jobs"].map { accept(_1) } } } }
    server.on("Submit") { |request| faulty { accept(request["job"]) } }
    server.on("ListJobs") do |request|
      { jobs: @accepted.select { _1["idempotencyKey"] == request["idempotencyKey"] } }
    end
  end

  def accept(spec)
    @accepted << spec unless @keys.include?(spec["idempotencyKey"])
    @keys << spec["idempotencyKey"]
    { jobId: "job" }
  end

  def faulty
    case fault = @fault.call
    when :none then yield
    when :request_lost then :drop
    when :response_lost then yield && :drop
    when :bad_gateway then yield && FakeServer::Reply.new(502, "")
    when :outcome_unknown then yield && rejection("internal", "OUTCOME_UNKNOWN")
    when :unreachable then rejection("unavailable", "CELL_UNREACHABLE")
    else fault
    end
  end

  # The last fault repeats.
  def script(*faults) = @fault = -> { faults.one? ? faults.first : faults.shift }

  def resubmit(after: 31)
    @now = [@now, Time.now].max + after
    Time.stub(:now, @now) { Adapter::Resubmitter.new(config).push_due }
  end

  def waiting = Sidekiq.redis { _1.zcard("fairlead:unanswered") }
  def in_fairlead = @accepted.map { JSON.parse(_1.dig("payload", "json")) }
  def runs = (in_fairlead + on_redis).map { _1["args"].first }.sort
  def sizes = [waiting, on_redis.size, Sidekiq::ScheduledSet.new.size]

  def test_responses_are_lost_at_random
    random = Random.new(1)
    [*0...90].each_slice(3) do |numbers|
      script(*Array.new(2) { FAULTS.sample(random:) })
      Job.perform_bulk(numbers.map { [_1] })
      skip_time(6)
    end

    @fault = -> { FAULTS.sample(random:) }
    1000.times { resubmit if waiting.positive? }
    assert_equal [[*0...90], 0], [runs, waiting]
  end

  def test_a_later_rejection_does_not_settle_an_unknown_outcome
    script(:response_lost, rejection("resource_exhausted", "QUOTA"))
    Job.perform_async(1)
    assert_equal [1, 0, 0], sizes

    resubmit
    assert_equal [[1], [0, 0, 0]], [runs, sizes]
  end

  def test_later_tries_carry_the_time_since_the_first
    script(:request_lost)
    Job.perform_async(1)
    ages = server.calls("SubmitBatch").map { _1.headers["fairlead-age-ms"] }
    assert_nil ages.first
    assert_includes 3500..5000, Integer(ages.last)

    script(:none)
    resubmit
    assert_includes 31_000..60_000, Integer(server.calls("Submit").last.headers["fairlead-age-ms"])
  end

  def test_a_job_is_found_after_its_key_has_expired
    script(:response_lost)
    Job.perform_async(1)
    @keys.clear
    script(:none)

    Time.stub(:now, Time.now + 3600) { Sidekiq::Scheduled::Enq.new(config).enqueue_jobs }
    resubmit(after: 3600)
    assert_equal [[1], [0, 0, 0]], [runs, sizes]
  end

  def test_a_worker_that_may_not_read_repeats_the_same_submission
    script(:request_lost)
    Adapter.with_tenant("acme") { Job.perform_async(1) }
    server.on("ListJobs") { rejection("permission_denied", "SCOPE_MISSING") }
    script(:none)
    resubmit

    call = server.calls("Submit").first
    assert_equal [specs.first, "acme"], [call.request["job"], call.headers["fairlead-tenant"]]
    assert_equal [[1], [0, 0, 0]], [runs, sizes]
  end

  def test_a_refused_connection_sends_a_job_to_redis
    Job.perform_async(1)
    Net::HTTP.stub(:new, ->(*) { raise Errno::ECONNREFUSED }) do
      install
      Job.perform_async(2)
    end
    assert_equal [[1, 2], [0, 1, 0]], [runs, sizes]
  end

  def test_a_job_that_is_then_rejected_is_treated_like_any_other
    script(:request_lost)
    Job.perform_bulk([[1], [2]])
    script(rejection("invalid_argument", "BAD_FIELD"), rejection("resource_exhausted", "QUOTA"))
    resubmit(after: 61)

    assert_equal [0, 1, 1], sizes
    assert_includes log, "go to Redis"
  end

  def test_jobs_back_off_until_their_queue_moves_back
    script(:request_lost)
    Job.perform_bulk([[1], [2]])
    [601, 1, 1].each { resubmit(after: _1) }
    assert_equal [1, [2, 0, 0]], [server.calls("Submit").size, sizes]
    assert_includes log, "still wait"

    install(queues: [])
    resubmit
    assert_equal [[1, 2], [0, 2, 0]], [runs, sizes]
  end

  def test_jobs_leave_a_full_redis
    script(:response_lost)
    Job.perform_async(1)
    Sidekiq.redis { _1.call("CONFIG", "SET", "maxmemory", 1) }
    resubmit
    assert_equal [[1], 0], [runs, waiting]
  ensure
    Sidekiq.redis { _1.call("CONFIG", "SET", "maxmemory", 0) }
  end
end
