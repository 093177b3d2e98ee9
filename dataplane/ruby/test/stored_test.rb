# frozen_string_literal: true

require_relative "helper"

# These names are in stored jobs, which other releases of the gem must find and read. Add to them,
# but change none.
class StoredTest < AdapterTest
  class Report < ActiveJob::Base
    self.queue_adapter = :sidekiq
    self.logger = nil
  end

  def own_fields(job) = job.select { |name, _| name.include?("fairlead") }

  def test_a_job_in_fairlead
    jid = Job.perform_async

    assert_equal "sidekiq:default:AdapterTest::Job", specs.first["operation"]
    assert_equal({ "sidekiq.queue" => "default", "sidekiq.jid" => jid }, specs.first["labels"])
    assert_equal({ "fairlead_tenant" => "system" }, own_fields(submitted.first))
    assert_empty(Sidekiq.redis { _1.call("KEYS", "*") })
  end

  def test_an_active_jobs_envelope
    Adapter.with_tenant(7) { Report.perform_later }
    assert_equal({ "fairlead_tenant" => "7" }, own_fields(submitted.first["args"].first))
  end

  def test_queue_names_that_do_not_fit
    assert_equal ["sidekiq:mail-bulk-9996d61e6270:", "sidekiq:#{"q" * 33}-50d89f402d8f:"],
                 ["mail:bulk", "q" * 47].map { Adapter.settings.prefix(_1) }
  end

  def test_an_unanswered_job_in_redis
    server.on("SubmitBatch") { :drop }
    jid = Job.perform_async
    entry = JSON.parse(Sidekiq.redis { _1.call("ZRANGE", "fairlead:unanswered", 0, -1) }.first)

    assert_equal %w[job spec at], entry.keys
    assert_equal [jid, specs.first], [entry.dig("job", "jid"), entry["spec"]]
    assert_equal(%w[fairlead:unanswered], Sidekiq.redis { _1.call("KEYS", "*") })
  end

  def test_a_rejected_job_in_redis
    server.on("SubmitBatch") { rejection("resource_exhausted", "QUOTA") }
    Adapter::Resubmitter.new(config).push_due
    Job.perform_async
    job = Sidekiq::ScheduledSet.new.first

    assert_equal({ "fairlead_tenant" => "system", "fairlead_deferrals" => 1 }, own_fields(job.item))
    Sidekiq.redis do |redis|
      assert_equal %w[fairlead:deferred fairlead:resubmitter schedule],
                   redis.call("KEYS", "*").sort
      assert_equal [%(#{job.score} "#{job.jid}")], redis.call("ZRANGE", "fairlead:deferred", 0, -1)
    end
  end
end
