# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Holds a capsule's leases. It extends each one until Fairlead has its outcome.
    class Reporter
      # A job's thread tries for this long to report. Then it moves on, and #tend takes over.
      SETTLE_SECONDS = 3.0
      # After this long, an outcome is dropped, and its job runs again.
      REPORT_SECONDS_MAX = 600.0
      CALL_SECONDS = 2.0
      REQUEST_LEASES_MAX = 500

      def initialize(client)
        @client = client
        @lock = Mutex.new
        @leases = []
      end

      def hold(leases) = @lock.synchronize { @leases.concat(leases) }
      def leases = @lock.synchronize { @leases.reject(&:lost) }

      # The number of slots in use. A job that has lost its lease still has its thread.
      def busy = @lock.synchronize { @leases.size }

      # Reports an outcome for each lease. Only a lease's first outcome counts.
      def settle(leases, outcome)
        pending = @lock.synchronize do
          leases.reject(&:outcome).each do |lease|
            lease.outcome = { **lease.ref, **outcome, runTime: lease.run_time }.compact
          end
        end

        deadline = Deadline.new(SETTLE_SECONDS)
        pending = report(pending, deadline)
        pending = report(pending, deadline) while pending.any? && deadline.pause
        nil
      ensure
        pending&.each { |lease| lease.report_deadline = Deadline.new(REPORT_SECONDS_MAX) }
      end

      # Extends the leases of running jobs, and sends the outcomes that #settle could not. A lost
      # lease is extended too, because that keeps a cancelled job in its tenant's share.
      def tend
        running = @lock.synchronize { @leases.reject(&:outcome) }
        batches(running) { |batch| extend_leases(batch) }

        stalled = @lock.synchronize { @leases.select(&:report_deadline) }
        expired, pending = stalled.partition { |lease| lease.report_deadline.passed? }
        drop(expired)
        batches(pending) { |batch| report(batch, Deadline.new(CALL_SECONDS)) }
      end

      private

      def batches(leases, &)
        leases.group_by { |lease| [lease.session, lease.cell] }.each_value do |group|
          group.each_slice(REQUEST_LEASES_MAX, &)
        end
        nil
      end

      # Returns the leases whose outcomes must be sent again.
      def report(leases, deadline)
        done = []
        batches(leases) do |batch|
          answer = call(batch, { outcomes: batch.map(&:outcome) }, deadline.left)

          batch.zip(Array(answer["results"])) do |lease, result|
            done << lease if result && final?(lease, result["rejection"])
          end
        end

        drop(done)
        leases - done
      end

      def final?(lease, rejection)
        return true unless rejection

        error = Error.from_rejection(rejection)
        return false if error.outage? || error.limit?

        Log.warn("job #{lease.job_id} may run again: #{error.message}") unless lease.lost
        true
      end

      # Sidekiq cannot stop one job, so a job that has lost its lease runs to its end.
      def extend_leases(batch)
        answer = call(batch, { extensions: batch.map(&:ref) }, CALL_SECONDS)
        cancels = Array(answer["cancels"]).map { |ref| ref.slice("jobId", "token") }

        batch.select { |lease| cancels.include?(lease.ref) }.each do |lease|
          next if lease.outcome || lease.lost

          lease.lost = true
          Log.warn("job #{lease.job_id} continues, although it was cancelled or its lease has " \
                   "expired. After an expiry, it also runs on another worker.")
        end
      end

      def call(batch, request, timeout)
        lease = batch.first
        request = { session: lease.session, **request }
        @client.call("WorkerService/Report", request, cell: lease.cell, timeout:)
      rescue Error => e
        Log.warn("cannot report, so jobs may run again: #{e.message}", cause: [:report, e.reason])
        {}
      end

      def drop(leases) = @lock.synchronize { @leases -= leases }
    end
  end
end
