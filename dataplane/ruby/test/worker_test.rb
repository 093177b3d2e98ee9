# frozen_string_literal: true

require_relative "helper"
require "sidekiq/fetch"

# Runs the adapter's startup hook on a configuration with several capsules.
class WorkerTest < AdapterTest
  class OwnFetch < Sidekiq::BasicFetch; end

  def teardown
    Adapter::Work.current = nil
    Thread.list.select { _1.name&.start_with?("fairlead.") }.each(&:kill).each(&:join)
    Sidekiq.redis { _1.call("CLIENT", "KILL", "TYPE", "normal") } # ends the threads' blocking reads
    super
  end

  def worker
    @worker ||= Sidekiq::Config.new.tap do |worker|
      worker.redis = { url: "unix://#{DIRECTORY}/redis" }
      worker.logger = config.logger
      worker[:death_handlers] = [] # the defaults are shared
      worker[:error_handlers] = []
      worker[:lifecycle_events] = { quiet: [], shutdown: [] }
    end
  end

  def capsule(queue, fetch_class = nil)
    worker.capsule(queue) do |capsule|
      capsule.queues = [queue]
      capsule.define_singleton_method(:fetcher) { fetch_class.new(self) } if fetch_class
    end
  end

  def start = Adapter::Hooks.send(:start_worker, worker)
  def left? = server.requests("Assign").last["leaving"]
  def offers = (server.requests("Assign") + server.requests("Lease")).reject { _1["leaving"] }

  # Runs the block as a job of the tenant.
  def perform(capsule, tenant, &)
    job = JSON.generate({ fairlead_tenant: tenant })
    Sidekiq.redis { _1.lpush("queue:#{capsule.queues.first}", job) }
    work = eventually { capsule.fetcher.retrieve_work }
    capsule.server_middleware.invoke(Job.new, JSON.parse(work.job), work.queue_name, &)
    work.acknowledge
  end

  def test_a_worker_names_the_queues_that_stay_on_redis
    %w[default shop_default].each { capsule(_1) }
    capsule("own", OwnFetch)
    start
    assert_equal ["shop_default, own"], log.scan(/new jobs of (.*) stay on Redis/).flatten
  end

  def test_a_worker_says_that_unique_jobs_stay_on_redis
    Object.const_set(:SidekiqUniqueJobs, Module.new)
    start
    assert_includes log, "sidekiq-unique-jobs stay on Redis"
  ensure
    Object.send(:remove_const, :SidekiqUniqueJobs)
  end

  def test_a_capsule_without_a_moved_queue_keeps_its_fetcher_and_its_jobs_tenants
    own = capsule("own", OwnFetch)
    start
    %w[acme globex].each { |tenant| perform(own, tenant) { Job.perform_async } }
    assert_equal %w[acme globex], tenants
  end

  def test_a_moved_queue_allows_no_unknown_fetcher
    capsule("default", OwnFetch)
    assert_refused("the fetcher #{OwnFetch}") { start }
  end

  def test_a_capsule_may_take_only_the_jobs_that_a_moved_queue_has_in_redis
    basic = capsule("default", Sidekiq::BasicFetch)
    start
    perform(basic, "acme") { Job.perform_async }

    assert_equal %w[acme], tenants
    assert_includes log, "takes no jobs from Fairlead"
    refute_includes log, "tenants take turns"
  end

  # A call before the job would fill the application's cache with the previous job's account.
  def test_only_a_push_calls_the_block
    account = cached = nil
    install { cached ||= account }
    capsules = [capsule("default"), capsule("own", OwnFetch)]
    start

    capsules.product(%w[acme globex]) do |capsule, tenant|
      cached = nil
      perform(capsule, tenant) { account = tenant }
      assert_nil cached
    end
  end

  def test_consecutive_jobs_can_set_the_same_account
    account = nil
    install { account }
    default = capsule("default")
    start

    2.times { perform(default, "system") { (account = "acme") && Job.perform_async } }
    assert_equal %w[acme acme], tenants
  end

  def test_a_worker_warns_once_when_the_block_overrides_a_jobs_tenant
    account = nil
    install { account }
    default = capsule("default")
    start

    perform(default, "acme") { (account = "acme") && Job.perform_async }
    perform(default, "system") { Job.perform_async }
    perform(default, "globex") { Adapter.with_tenant("acme") { Job.perform_async } }
    refute_includes log, "earlier job"

    2.times do
      perform(default, "globex") { Job.perform_async }
      skip_time(120)
    end
    assert_equal 1, log.scan(/tenant "globex" pushed a job for "acme".*earlier job/).size
  end

  def test_the_guides_block_ignores_an_account_that_an_earlier_job_left
    account = nil
    install { Adapter.current_tenant || account }
    default = capsule("default")
    start

    perform(default, "acme") { account = "acme" }
    perform(default, "globex") do
      Job.perform_async
      Adapter.with_tenant("acme") { Job.perform_async }
    end
    assert_equal %w[globex acme], tenants
  end

  def test_a_capsule_without_a_moved_queue_is_a_worker_only_while_it_drains
    server.on("Assign") { { mayShare: true } }
    former = capsule("former")
    start
    perform(former, "acme") { eventually { offers.any? || server.calls("CountReadyJobs").any? } }
    assert_empty offers + server.calls("Lease")

    2.times do
      ready = [{ jobId: "a", token: "t" }]
      server.on("CountReadyJobs") { { counts: [{ jobs: ready.size.to_s }] } }
      server.on("Lease") { sleep(0.02) && { leases: ready.shift(1) } }
      eventually { skip_time(10) && former.fetcher.retrieve_work }.acknowledge
      eventually { skip_time(60) && left? }
    end
  end

  def test_a_capsule_without_a_moved_queue_still_needs_access
    server.on("Assign") { rejection("permission_denied", "SCOPE_MISSING") }
    capsule("former")
    assert_refused("rejects this worker") { start }
  end

  def test_draining_needs_no_count_but_waits_out_an_outage_and_an_election
    drain = Adapter::Drain.new(["sidekiq:former:"])
    server.on("CountReadyJobs") { :drop }
    3.times { refute skip_time(60) && drain.needed? }

    server.on("CountReadyJobs") { rejection("unavailable", "COUNT_INCOMPLETE") }
    answers = [10, 10, 30, 600].map { skip_time(_1) && drain.needed? }
    assert_equal [false, false, true, true], answers

    server.on("CountReadyJobs")
    refute skip_time(60) && drain.needed?
  end
end
