# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Counts the jobs that are ready in Fairlead, over all tenants and cells.
    class Backlog
      RETRY_SECONDS = 3.0
      # After a failure, counts fail at once for this long. Then one caller tries again.
      PAUSE_SECONDS = 5.0
      # An older count is not used, because this process alone may have lost Fairlead.
      COUNT_AGE_SECONDS_MAX = 300.0
      REQUEST_PREFIXES_MAX = 100

      # A number of jobs, and the oldest one's wait in seconds.
      Ready = Struct.new(:jobs, :wait)
      NONE = Ready.new(0, 0.0).freeze

      Sample = Struct.new(:ready, :counted_at)

      def initialize(settings, client)
        @settings = settings
        @client = client
        @samples = {}
        @outage = nil
        @pause = Deadline.new(0)
      end

      def queues = Pools.own? ? @settings.queues : []
      def total = count(["#{@settings.namespace}:"], required: queues.any?).first
      def of(queue) = count([@settings.prefix(queue)], required: queues.include?(queue)).first

      # Returns the backlogs of these queues and of the moved ones.
      def by_queue(names)
        all = names | queues
        all.zip(count(all.map { |name| @settings.prefix(name) }, required: queues.any?)).to_h
      end

      private

      # A queue that was moved back may still have jobs in Fairlead, so every queue is counted.
      # But the gauges of a queue on Redis must not depend on Fairlead.
      def count(prefixes, required:)
        return prefixes.map { NONE } unless Pools.own?

        counts = prefixes.each_slice(REQUEST_PREFIXES_MAX).flat_map { |slice| ask(slice) }
        prefixes.zip(counts) { |prefix, ready| @samples[prefix] = Sample.new(ready, Deadline.now) }
        counts
      rescue Error => e
        substitute(prefixes, e, required:)
      end

      def substitute(prefixes, error, required:)
        message = "cannot count the jobs in Fairlead: #{error.message}"
        last = error.reason.empty? ? prefixes.filter_map { |prefix| last_count(prefix) } : []
        known = last.size == prefixes.size
        raise Error.new(message, code: error.code, reason: error.reason) if required && !known

        message = "gauges use the last count, because the gem #{message}" if known
        Log.warn(message, cause: [:count, known, error.reason])
        known ? last : prefixes.map { NONE }
      end

      # No job enters or leaves a Fairlead that does not answer at all, so its jobs only grow older.
      def last_count(prefix)
        sample = @samples[prefix] or return
        age = Deadline.now - sample.counted_at
        return if age > COUNT_AGE_SECONDS_MAX

        jobs, wait = sample.ready.to_a
        jobs.zero? ? NONE : Ready.new(jobs, wait + age)
      end

      # A page that reads many gauges must not wait for the outage once for each.
      def ask(prefixes)
        outage = @outage
        raise outage if outage && !@pause.passed?

        @pause = Deadline.new(PAUSE_SECONDS)
        request(prefixes, Deadline.new(RETRY_SECONDS)).tap { @outage = nil }
      end

      def request(prefixes, deadline)
        answer = @client.call("CrossTenantService/CountReadyJobs", { operationPrefixes: prefixes },
                              timeout: deadline.left)
        counts = Array(answer["counts"])
        raise Error, "the response lacks counts: check the address" if counts.size != prefixes.size

        counts.map { |count| Ready.new(count["jobs"].to_i, count["oldestWait"].to_f) }
      rescue Error => e
        retry if e.outage? && deadline.pause

        @pause = Deadline.new(PAUSE_SECONDS)
        @outage = e.outage? ? e : nil
        raise
      end
    end
  end
end
