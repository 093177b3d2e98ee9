# frozen_string_literal: true

require_relative "../rig/trial"

# Fairlead sees the failures that Sidekiq and Active Job retry.
class FailuresTrial < Trial
  def test_status_shows_retried_errors
    on_fairlead do
      worker = shop.start_worker
      shop.run do
        as("acme") { ChargeJob.perform_async("acme/charge") }
        as("acme") { RefundJob.perform_later("acme/refund") }
      end
      Patience.await("the retry") { make_due("retry") == 1 }
      drain(worker, %w[acme/charge acme/charge/child acme/refund])

      failures = shop.server.operate("status").fetch("failures", [])
      assert_equal %w[ChargeJob RefundJob], failures.map { _1["operation"][/\w+\z/] }.sort
      failures.each { assert_includes _1["error"], "RuntimeError: declined" }
      assert_equal ["succeeded"], shop.server.jobs.map(&:state).uniq
    end
  end

  # No job dies here, so only the retried errors can reveal the worker.
  def test_a_failing_worker_is_slowed
    names = numbered("acme/render", 60)

    on_fairlead do
      healthy = shop.start_worker(threads: 6)
      broken = shop.start_worker(threads: 1) { ENV["SHOP_DISK_FULL"] = "1" }
      shop.run { as("acme") { RenderJob.set(retry: 25).perform_bulk(names.map { [_1, 0.5] }) } }

      slowed = Patience.await("a slowed worker", interval: 0.5) { slowed_worker }
      assert_match(/-#{broken.pid}\z/, slowed["worker"])

      broken.stop
      make_due("retry")
      drain(healthy, names)
    end
  end

  private

  def slowed_worker
    shop.server.operate("status").fetch("workers").find { _1["slowedOperations"]&.any? }
  end
end
