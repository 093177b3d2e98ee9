# frozen_string_literal: true

require_relative "helper"

class GaugesTest < AdapterTest
  READY = {
    "sidekiq:" => { jobs: "105" },
    "sidekiq:default:" => { jobs: "96", oldestWait: "600.5s" },
    "sidekiq:former:" => { jobs: "9", oldestWait: "1s" }
  }.freeze

  def setup
    super
    install(queues: [])
    Job.perform_bulk(Array.new(120) { [_1] })
    Job.set(queue: "former").perform_async

    install(queues: %w[default imports])
    server.on("CountReadyJobs") do |request|
      { counts: request["operationPrefixes"].map { READY.fetch(_1, {}) } }
    end
  end

  def test_queues_include_both_stores
    assert_equal({ "default" => 216, "former" => 10, "imports" => 0 },
                 Sidekiq::Queue.all.to_h { [_1.name, _1.size] })
    assert_equal [600.5, 0], %w[default imports].map { Sidekiq::Queue.new(_1).latency }
  end

  def test_an_applications_test_can_stub_the_list_of_queues
    Sidekiq::Queue.stub(:all, []) { assert_empty Sidekiq::Queue.all }
    assert_equal 3, Sidekiq::Queue.all.size
  end

  def test_stats_include_both_stores
    stats = Sidekiq::Stats.new
    assert_equal [226, 600.5], [stats.enqueued, stats.default_queue_latency]
    assert_equal [["default", 216], ["former", 10], ["imports", 0]], stats.queues.to_a
    return unless stats.respond_to?(:queue_summaries)

    assert_equal stats.queues.to_a, stats.queue_summaries.map { [_1.name, _1.size] }
  end

  def test_a_moved_queues_gauges_raise_during_an_outage
    server.on("CountReadyJobs") { rejection("unavailable", "CELL_UNREACHABLE") }
    %i[size count latency].each do |gauge|
      assert_raises(Fairlead::Error) { Sidekiq::Queue.new.send(gauge) }
    end
    %i[enqueued queues default_queue_latency].each do |gauge|
      assert_raises(Fairlead::Error) { Sidekiq::Stats.new.send(gauge) }
    end

    assert_equal [1, 0], [Sidekiq::Queue.new("former").size, Sidekiq::Stats.new.retry_size]
    assert_includes log, "cannot count"
  end

  def test_a_health_check_keeps_the_last_count_while_fairlead_does_not_answer
    queue = Sidekiq::Queue.new
    assert_equal [216, 0], [queue.size, Sidekiq::Queue.new("imports").latency]
    server.on("CountReadyJobs") { :drop }
    server.on("SubmitBatch") { rejection("unavailable", "CELL_UNREACHABLE") }
    Job.perform_async

    3.times do |round|
      skip_time(80)
      assert_equal [217, 0], [queue.size, Sidekiq::Queue.new("imports").latency]
      assert_operator queue.latency, :>, 680 + (80 * round)
    end
    assert_includes log, "last count"
  end

  # This process alone may have lost Fairlead, while others go on submitting.
  def test_an_old_count_is_not_used_however_often_it_is_read
    Sidekiq::Queue.new.size
    server.on("CountReadyJobs") { :drop }
    skip_time(200)
    Sidekiq::Queue.new.size
    skip_time(200)
    assert_raises(Fairlead::Error) { Sidekiq::Queue.new.size }
  end

  def test_the_last_count_is_not_used_while_other_cells_accept_jobs
    Sidekiq::Queue.new.size
    server.on("CountReadyJobs") { rejection("unavailable", "COUNT_INCOMPLETE") }
    assert_raises(Fairlead::Error) { Sidekiq::Queue.new.size }
  end

  def test_only_the_first_gauge_waits_for_an_outage
    server.on("CountReadyJobs") { :drop }
    Sidekiq::Queue.new("former").size
    asked = server.calls("CountReadyJobs").size
    assert_raises(Fairlead::Error) { Sidekiq::Queue.new.size }
    assert_equal asked, server.calls("CountReadyJobs").size

    server.on("CountReadyJobs")
    skip_time(6)
    assert_equal 120, Sidekiq::Queue.new.size
  end

  def test_the_web_interface_shows_an_unknown_count
    require "sidekiq/web/helpers"
    server.on("CountReadyJobs") { :drop }
    assert_equal "unknown", Object.new.extend(Sidekiq::WebHelpers).stats.enqueued
  end

  def test_iteration_does_not_depend_on_fairlead
    server.on("CountReadyJobs") { :drop }
    seen = Sidekiq::Queue.new.map { |job| job.args.first.tap { job.delete } }
    assert_equal (0...120).to_a, seen.sort
  end

  def test_clearing_names_the_command_for_the_rest
    Sidekiq::Queue.new.clear
    assert_empty on_redis
    assert_includes log, "fairlead job cancel --all-tenants --label sidekiq.queue=default"
  end

  def test_searching_a_moved_queue_warns_once
    Sidekiq::Queue.new("former").to_a
    Sidekiq::Queue.new.count
    refute_includes log, "searching"

    Sidekiq::Queue.new.then { [_1.any?, _1.find_job("a"), _1.count(&:jid)] }
    assert_equal 1, log.scan("fairlead job list --all-tenants --label sidekiq.queue=default").size
  end
end
