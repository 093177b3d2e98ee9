# frozen_string_literal: true

require_relative "../rig/trial"

# Jobs that a limit has rejected hold up no other job, and are never stranded.
class RejectionsTrial < Trial
  INDEX = "fairlead:deferred"

  # A client middleware that stops the thread that pushes a rejected job again.
  class Stall
    def call(_class, job, *)
      return yield unless job["fairlead_deferrals"]

      Journal.current.record("stalled", Process.pid)
      sleep
    end
  end

  def test_a_worker_stalls_and_dies_while_it_resubmits
    flood = numbered("acme/flood", 30)

    on_fairlead do
      rejecting_acme { shop.run { enqueue(flood) } }
      worker = start_stalled_worker

      shop.run { as("globex") { ImportJob.perform_in(0.1, "globex/scheduled") } }
      Patience.await("globex's job", interval: 1) { shop.server.jobs.map(&:state) == ["succeeded"] }
      worker.kill
      assert_equal flood.size, shop.redis("ZCARD", INDEX)

      make_due(INDEX)
      drain(shop.start_worker, [*flood, "globex/scheduled"])
      assert_equal [journal.started.uniq, 0], [journal.started, shop.redis("ZCARD", INDEX)]
    end
  end

  # The guide's first step pushes the jobs that are due. Plain Sidekiq pushes the rest.
  def test_removal_with_rejected_jobs
    on_fairlead(may_bypass: //) do
      { [] => INDEX, nil => "schedule" }.each do |queues, set|
        shop.moved_queues = Deployment::MOVED_QUEUES
        rejecting_acme { shop.run { enqueue(["acme/#{set}"]) } }

        shop.moved_queues = queues
        make_due(set)
        expected = [*journal.finished, "acme/#{set}"]
        drain(shop.start_worker, expected)
      end
    end
  end

  def test_a_deleted_tenants_rejected_jobs_do_not_run
    on_fairlead do
      shop.server.operate("tenant", "pause", "acme", "--reject")
      shop.run { enqueue(numbered("acme/spam", 30)) }
      shop.server.operate("tenant", "delete", "acme", "--yes")

      make_due("schedule")
      worker = shop.start_worker
      worker.await("another rejection of each job") do
        shop.redis("ZRANGE", "schedule", 0, -1).grep(/fairlead_tenant_unknown/).size == 30
      end

      shop.run { enqueue(["globex/mail"]) }
      drain(worker, ["globex/mail"])
      shop.redis("DEL", "schedule")
    end
  end

  private

  def start_stalled_worker
    make_due(INDEX)
    worker = shop.start_worker { Sidekiq.default_configuration.client_middleware.add(Stall) }
    journal.await("stalled", worker.pid)
    worker
  end
end
