# frozen_string_literal: true

require_relative "helper"
require "sidekiq/scheduled"

# A tenant's jobs are rejected, and then Fairlead no longer finds the tenant.
class UnknownTenantTest < AdapterTest
  METHODS = %w[SubmitBatch ListJobs].freeze

  def setup
    super
    Adapter::Resubmitter.new(config).push_due
    answer("failed_precondition", "PAUSED")
    Job.perform_bulk([[1], [2], [3]])
    answer("not_found", "NOT_FOUND")
    @now = Time.now
  end

  def answer(code, reason) = METHODS.each { |name| server.on(name) { rejection(code, reason) } }

  def later(&)
    skip_time(3600)
    Time.stub(:now, @now += 3600, &)
  end

  def resubmit = later { Adapter::Resubmitter.new(config).push_due }
  def poll = later { Sidekiq::Scheduled::Enq.new(config).enqueue_jobs }
  def sizes = [on_redis, Sidekiq::ScheduledSet.new, Sidekiq::DeadSet.new].map(&:size)

  def test_its_rejected_jobs_neither_run_nor_die
    resubmit
    poll

    assert_equal [0, 3, 0], sizes
    assert_includes log, "If you deleted it"
    assert(Sidekiq::ScheduledSet.new.all? { _1["fairlead_tenant_unknown"] })
  end

  def test_one_read_replaces_their_submissions
    resubmit
    poll

    assert_equal [6, 1], [specs.size, server.calls("ListJobs").size]
  end

  # Only an unknown tenant's calls need the control plane.
  def test_an_unanswered_lookup_is_no_outage_for_other_tenants
    resubmit
    METHODS.each { |name| server.on(name) { :drop } }
    resubmit
    server.on("SubmitBatch")
    Adapter.with_tenant("globex") { Job.perform_async }

    assert_equal [0, 3, 0], sizes
  end

  def test_an_api_key_that_may_not_read_submits_them
    resubmit
    answer("permission_denied", "SCOPE_MISSING")
    server.on("SubmitBatch")
    resubmit

    assert_equal [9, [0, 0, 0]], [specs.size, sizes]
  end

  def test_a_later_outage_does_not_release_them
    resubmit
    [%w[unauthenticated BAD_KEY], %w[unavailable NOT_APPLIED]].each do |error|
      answer(*error)
      resubmit
      assert_equal [0, 3, 0], sizes
    end
  end

  def test_they_run_if_the_tenant_is_found_again
    resubmit
    METHODS.each { server.on(_1) }
    resubmit

    assert_equal [9, [0, 0, 0]], [specs.size, sizes]
    assert_equal %w[fairlead_tenant], submitted.last.keys.grep(/fairlead/)
  end

  def test_a_job_that_was_never_rejected_goes_to_redis
    Job.perform_async
    assert_equal [1, 3, 0], sizes
  end
end
