# frozen_string_literal: true

require_relative "../rig/trial"

# Processes die and tenants move, and Fairlead loses no job.
class FaultsTrial < Trial
  # Sidekiq on Redis loses the running jobs, so here the systems must differ.
  def test_killed_worker
    running = %w[acme/running globex/running]
    backlog = numbered("acme/backlog", 5)

    redis, fairlead = on_both do
      worker = shop.start_worker(lease: "5s")
      occupy_threads(running, gate: "killed", backlog:)

      worker.kill
      journal.open_gate("killed")
      drain(shop.start_worker, shop.fairlead? ? running + backlog : backlog)
    end

    assert_same_jobs redis.finished + running, fairlead.finished, "the jobs that finished"
  end

  # On Redis there is no server to kill, so that run shows the jobs of a day without an outage.
  def test_killed_server
    running = %w[acme/running globex/running]
    backlog = numbered("acme/backlog", 10) + numbered("globex/backlog", 10)
    outage = checkout("initech/outage")

    redis, fairlead = on_both(may_bypass: %r{\Ainitech/outage}) do
      first = shop.start_worker
      occupy_threads(running, gate: "killed", backlog:)

      shop.server&.program&.kill
      journal.open_gate("killed")
      second = work_during_outage(outage)

      shop.server&.start
      shop.run { enqueue(["acme/recovered"]) }
      names = running + backlog + outage + ["acme/recovered"]
      await_reports(names)
      first.stop
      drain(second, names)
    end

    # Only a job whose result could not be reported may run twice.
    assert_same_jobs redis.finished - running, fairlead.finished - running, "the other jobs"
  end

  # Each producer gives up and exits, and then the server reads its request. The worker starts
  # afterwards, or a poll that it had given up could take a job for the whole lease.
  def test_stalled_server
    names = numbered("acme/stalled", 4)

    outcome = on_fairlead do
      shop.server.program.suspended do
        names.map { |name| shop.start_runner { enqueue([name]) } }.each(&:finish)
      end

      worker = shop.start_worker
      Patience.await("the resubmissions") { shop.redis("EXISTS", "fairlead:unanswered").zero? }
      await_reports(names)
      drain(worker, names)
    end

    assert_same_jobs names, outcome.started, "the jobs that started"
  end

  def test_migration_between_cells
    running = %w[acme/running globex/running]
    before, during, after = %w[before during after].map do |phase|
      numbered("acme/#{phase}", 20) + numbered("globex/#{phase}", 5)
    end

    # A submission may go to Redis while its class is paused for the switch.
    compare(server: cluster, may_bypass: %r{\Aacme/during}) do
      worker = shop.start_worker
      occupy_threads(running, gate: "migrated", backlog: before)

      producer = shop.start_runner { enqueue_across_migration(during) }
      switch_cells("acme", from: "cell-a", to: "cell-b") if shop.fairlead?
      journal.open_gate("migrated")
      producer.finish

      await_migration("acme") if shop.fairlead?
      shop.run { enqueue(after) }
      drain(worker, running + before + during + after)
    end
  end

  private

  # Enqueues the backlog once the running jobs wait at the gate.
  def occupy_threads(running, gate:, backlog:)
    shop.run do
      enqueue(running, gate:)
      journal.await("started", *running)
      enqueue(backlog)
    end
  end

  # A new worker and a new producer must both start while the server is down.
  def work_during_outage(names)
    worker = shop.start_worker
    producer = shop.start_runner { as("initech") { CheckoutJob.perform_async(names.first) } }
    producer.finish
    assert_match(/WARN.*Redis/, producer.output) if shop.fairlead?

    journal.await("finished", *names)
    worker
  end

  # A worker repeats a failed report until the server is back.
  def await_reports(names)
    journal.await("finished", *names)
    return unless shop.fairlead?

    Patience.await("the workers' reports", interval: 1) do
      shop.server.jobs.all? { |job| job.state == "succeeded" }
    end
  end

  # The Go test starts two cells behind a gateway with TLS.
  def cluster
    skip "the cluster is missing: run .ci/sidekiq" if ENV.fetch("RIG_CLUSTER", "").empty?
    Server.new(*JSON.parse(ENV.fetch("RIG_CLUSTER")).values_at("application", "operator"))
  end

  # The pauses only spread the submissions over the migration's steps.
  def enqueue_across_migration(names)
    names.each do |name|
      enqueue([name])
      sleep 0.2 if shop.fairlead?
    end
  end

  # Returns once the target serves the jobs' class. The migration then waits until jobs start there.
  def switch_cells(tenant, from:, to:)
    assert_equal from, shop.server.operate("tenant", "get", tenant).fetch("cell")
    shop.server.operate("migrate", "start", tenant, "--to-cell", to, "--canary-time", "1s",
                        "--canary-jobs", "1")

    Patience.await("the switch to #{to}", interval: 1) do
      lanes = shop.server.operate("migrate", "status", tenant).fetch("lanes", [])
      lanes.any? { |lane| lane.values_at("class", "owner") == ["CLASS_INTERACTIVE", to] }
    end
  end

  # The health gates may move the tenant back on a busy machine. That must lose no job either.
  def await_migration(tenant)
    Patience.await("the end of the migration", interval: 1) do
      state = shop.server.operate("migrate", "status", tenant).fetch("state")
      state.end_with?("CUT_OVER", "ROLLED_BACK")
    end
  end
end
