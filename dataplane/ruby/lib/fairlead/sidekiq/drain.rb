# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Decides when a capsule without a moved queue leases jobs. Fairlead may still have some, from
    # before a queue was moved back or from a process with other settings.
    #
    # It must not lease all the time. A cell serves only 64 kinds of worker, and sidekiq_alive gives
    # each host a capsule with its own queue.
    class Drain
      COUNT_SECONDS = 10.0
      CALL_SECONDS = 5.0 # longer than a gateway waits for a cell
      # The capsule goes on leasing for this long after the last sign of a job.
      IDLE_SECONDS = 60.0
      # If Fairlead rejects the count for this long, the capsule leases without one. Otherwise a
      # cell that is down would hold up the other cells' jobs.
      UNCOUNTED_SECONDS_MAX = 30.0

      def initialize(prefixes)
        @prefixes = prefixes
        @client = Client.new("application")
        @count_due = @idle = Deadline.new(0)
      end

      def needed?
        if @count_due.passed?
          @count_due = Deadline.new(COUNT_SECONDS)
          renew if jobs_possible?
        end
        !@idle.passed?
      end

      def renew
        @count_due = Deadline.new(COUNT_SECONDS)
        @idle = Deadline.new(IDLE_SECONDS)
      end

      private

      def jobs_possible?
        found = @prefixes.each_slice(Backlog::REQUEST_PREFIXES_MAX).any? { |slice| ready?(slice) }
        @uncounted = nil
        found
      rescue Error => e
        Log.warn("cannot look for jobs to drain: #{e.message}", cause: [:drain, e.reason])

        answered = !e.reason.empty?
        @uncounted = answered ? @uncounted || Deadline.new(UNCOUNTED_SECONDS_MAX) : nil
        answered && @uncounted.passed?
      end

      def ready?(prefixes)
        answer = @client.call("CrossTenantService/CountReadyJobs", { operationPrefixes: prefixes },
                              timeout: CALL_SECONDS)
        Array(answer["counts"]).any? { |count| count["jobs"].to_i.positive? }
      end
    end
  end
end
