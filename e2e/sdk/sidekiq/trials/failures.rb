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
end
