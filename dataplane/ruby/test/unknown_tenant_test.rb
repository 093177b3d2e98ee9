# frozen_string_literal: true

require_relative "helper"
require "sidekiq/scheduled"

# A tenant's jobs are rejected, and then Fairlead no longer finds the tenant.
class UnknownTenantTest < AdapterTest
  def setup
    super
    Adapter::Resubmitter.new(config).push_due
    answer("failed_precondition", "PAUSED")
    Job.perform_bulk([[1], [2], [3]])
    answer("not_found", "NOT_FOUND")
    @now = Time.now
  end

  def answer(code, reason) = server.on("SubmitBatch") { rejection(code, reason) }
  def later(&) = Time.stub(:now, @now += 3600, &)
  def resubmit = later { Adapter::Resubmitter.new(config).push_due }
  def poll = later { Sidekiq::Scheduled::Enq.new(config).enqueue_jobs }
  def sizes = [on_redis, Sidekiq::ScheduledSet.new, Sidekiq::DeadSet.new].map(&:size)

  def test_its_rejected_jobs_neither_run_nor_die
    resubmit
    poll

    assert_equal [9, [0, 3, 0]], [specs.size, sizes]
    assert_includes log, "If you deleted it"
    assert(Sidekiq::ScheduledSet.new.all? { _1["fairlead_tenant_unknown"] })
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
    server.on("SubmitBatch")
    resubmit

    assert_equal [9, [0, 0, 0]], [specs.size, sizes]
    assert_equal %w[fairlead_tenant], submitted.last.keys.grep(/fairlead/)
  end

  def test_a_job_that_was_never_rejected_goes_to_redis
    Job.perform_async
    assert_equal [1, 3, 0], sizes
  end
end
