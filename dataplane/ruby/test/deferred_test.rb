# frozen_string_literal: true

require_relative "helper"
require "sidekiq/scheduled"

class DeferredTest < AdapterTest
  Middleware = Struct.new(:action) do
    def call(_, job, *) = action.call(job) && yield
  end

  def teardown
    config.client_middleware.remove(Middleware)
    super
  end

  def rejecting(&)
    server.on("SubmitBatch") { rejection("resource_exhausted", "SUBMIT_RATE") }
    Adapter.with_tenant("acme", &)
    @rejected = specs.size
    server.on("SubmitBatch")
  end

  def defer(count) = rejecting { Job.perform_bulk(Array.new(count) { [_1] }) }
  def accepted = submitted.drop(@rejected).map { _1["args"].first }.sort
  def middleware(&action) = config.client_middleware.add(Middleware, action)

  def after(seconds, &) = Time.stub(:now, Time.now + seconds, &)
  def resubmit = Adapter::Resubmitter.new(config).push_due
  def poll = Sidekiq::Scheduled::Enq.new(config).enqueue_jobs
  def sizes = Sidekiq.redis { |redis| %w[fairlead:deferred schedule].map { redis.zcard(_1) } }

  def test_sidekiqs_poller_passes_a_flood
    defer(60)
    Job.perform_in(10, -1)
    after(500) { poll }

    assert_equal [[-1], [60, 60]], [accepted, sizes]
  end

  def test_a_worker_announces_itself_to_the_previous_gem
    resubmit
    assert_predicate Sidekiq.redis { _1.ttl("fairlead:resubmitter") }, :positive?
  end

  def test_jobs_leave_a_full_redis
    defer(3)
    Sidekiq.redis { _1.call("CONFIG", "SET", "maxmemory", 1) }
    after(5) { resubmit }

    assert_equal [[0, 1, 2], [0, 0]], [accepted, sizes]
  ensure
    Sidekiq.redis { _1.call("CONFIG", "SET", "maxmemory", 0) }
  end

  def test_due_jobs_share_requests_and_keep_their_tenants
    defer(60)
    rejecting { Adapter.with_tenant("globex") { Job.perform_async(60) } }
    after(-60) { resubmit }
    assert_empty accepted

    after(5) { resubmit }
    assert_equal [[*0..60], [0, 0]], [accepted, sizes]
    assert_equal({ "acme" => 3, "globex" => 1 }, tenants.drop(2).tally)
  end

  def test_a_job_that_is_rejected_again_backs_off
    defer(1)
    rejecting { (1..12).each { |round| after(round * 600) { resubmit } } }
    after((12 * 600) + 200) { resubmit }
    assert_equal [13, [1, 1]], [specs.size, sizes]

    after(13 * 600) { resubmit }
    assert_equal [[0], [0, 0]], [accepted, sizes]
  end

  def test_processes_share_the_jobs
    defer(100)
    after(5) { Array.new(3) { Thread.new { resubmit } }.each(&:join) }
    assert_equal [*0...100], accepted
  end

  def test_the_jobs_of_a_process_that_dies_wait_for_the_end_of_its_claim
    defer(3)
    middleware { throw :killed }
    after(3600) { catch(:killed) { resubmit } }
    middleware { true }

    after(3600) { [poll, resubmit] }
    assert_equal [[], [3, 3]], [accepted, sizes]
    after(3661) { resubmit }
    assert_equal [[0, 1, 2], [0, 0]], [accepted, sizes]
  end

  def test_a_slow_process_stops_before_its_claim_ends
    rejecting { 3.times { |id| Adapter.with_tenant(id) { Job.perform_async(id) } } }
    server.on("SubmitBatch") { skip_time(50) && { results: [{}] } }
    after(5) { resubmit }
    assert_equal [1, [2, 2]], [accepted.size, sizes]
  end

  def test_sidekiqs_poller_takes_over_and_no_job_is_pushed_twice
    defer(60)
    after(605) { poll }
    assert_equal [*0...60], accepted

    after(605) { resubmit }
    assert_equal [[*0...60], [0, 0]], [accepted, sizes]
  end

  def test_an_operator_can_delete_and_reschedule_jobs
    defer(3)
    first, second = Sidekiq::ScheduledSet.new.sort_by(&:args)
    first.delete
    second.reschedule(Time.now + 3600)

    after(5) { resubmit }
    assert_equal [[2], [0, 1]], [accepted, sizes]
  end

  def test_jobs_return_to_their_own_lists_once_no_queue_is_moved
    install(queues: %w[default imports])
    rejecting { %w[default imports].each { Job.set(queue: _1, jid: %("#{_1}" ü%)).perform_async } }
    install(queues: [])

    after(5) { resubmit }
    assert_equal [1, 1, [0, 0]], [on_redis.size, on_redis("imports").size, sizes]
  end

  def test_client_middleware_can_drop_fail_and_schedule_single_jobs
    defer(4)
    middleware do |job|
      raise "broken" if job["args"] == [1]

      job["at"] = Time.now.to_f + 3600 if job["args"] == [2]
      job["args"] != [0]
    end

    after(5) { resubmit }
    assert_equal [[3], [[1], [2]]], [accepted, Sidekiq::ScheduledSet.new.map(&:args).sort]
    assert_includes log, "broken"
  end

  def test_a_push_succeeds_without_the_index
    Sidekiq.redis { _1.set("fairlead:deferred", "of another type") }
    defer(1)
    after(605) { poll }

    assert_equal [0], accepted
    assert_includes log, "10 minutes late"
  end
end
