# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Keeps the jobs whose submission got no answer, until a worker learns whether they exist.
    #
    # Fairlead may have accepted such a job, so it is only submitted again under its key. It is in
    # none of Sidekiq's own lists and sets, where it would wait behind a backlog, and from which a
    # process that does not know of it would run it.
    class Unanswered
      # A sorted set by due time. A member is JSON with a job, its JobSpec and the time of the push.
      KEY = "fairlead:unanswered"
      CALL_SECONDS = 5.0
      # The longest delay is well within the three minutes that a key outlasts its job.
      DELAY_SECONDS = (1.0..30.0)
      # A limit may reject a job whose first submission is still on its way, but not this late.
      IN_FLIGHT_SECONDS = 60
      # After this long, a job whose queue has moved back to Redis stops waiting for Fairlead.
      GIVE_UP_SECONDS = 600

      # A claim postpones jobs instead of removing them, so that a killed process loses none.
      CLAIM_SECONDS = 60
      CLAIM_JOBS_MAX = 25
      # The ZREM lets the script write to a full Redis.
      CLAIM = <<~LUA
        local now, due, limit = unpack(ARGV)
        local members = redis.call("ZRANGE", KEYS[1], "-inf", now, "BYSCORE", "LIMIT", 0, limit)
        for _, member in ipairs(members) do
          redis.call("ZREM", KEYS[1], member)
          redis.call("ZADD", KEYS[1], due, member)
        end
        return members
      LUA

      Entry = Struct.new(:member, :job, :spec, :at) do
        def tenant = Tenant.of(job)
        def age = Time.now.to_f - at

        # The time since the first try. Sidekiq 8 has "enqueued_at" in milliseconds.
        def waited
          began = job["enqueued_at"] || at
          Time.now.to_f - (began.is_a?(Integer) ? began / 1000.0 : began)
        end
      end

      # Takes pairs of a job and the JobSpec that was sent for it.
      def self.add(pairs)
        at = Time.now.to_f
        members = pairs.flat_map { |job, spec| [at, ::Sidekiq.dump_json({ job:, spec:, at: })] }
        ::Sidekiq.redis { |redis| redis.call("ZADD", KEY, members) }
      end

      def initialize
        @client = Client.new("application")
      end

      # Settles the next due jobs, and returns whether there were any. It yields each job that
      # Fairlead does not have and does not take, with the Error.
      def settle_due(&)
        entries = claim
        deadline = Deadline.new(CLAIM_SECONDS / 2)

        entries.group_by(&:tenant).each_value do |group|
          # One failure postpones the tenant's other jobs too.
          waiting = group.drop_while { |entry| !deadline.passed? && settle(entry, &) }
          waiting.each { |entry| postpone(entry) }
        end
        entries.any?
      end

      private

      def claim
        now = Time.now.to_f
        redis("EVAL", CLAIM, 1, KEY, now, now + CLAIM_SECONDS, CLAIM_JOBS_MAX).map do |member|
          Entry.new(member, *::Sidekiq.load_json(member).values_at("job", "spec", "at"))
        end
      end

      # Returns whether the job has left the set.
      def settle(entry)
        begin
          found = find(entry)
          call("Submit", { job: entry.spec }, entry, age: entry.waited) unless found == :present
        rescue Error => e
          return keep(e) unless final?(entry, e, found) || given_up?(entry)

          yield entry.job, e unless e.code == "already_exists"
        end

        redis("ZREM", KEY, entry.member)
        true
      end

      # A finished job is listed for much longer than its key rejects a duplicate.
      def find(entry)
        key = entry.spec["idempotencyKey"]
        request = { idempotencyKey: key }
        loop do
          page = call("ListJobs", request, entry)
          return :present if Array(page["jobs"]).any? { |job| job["idempotencyKey"] == key }
          return :absent if page["nextPageToken"].to_s.empty?

          request[:pageToken] = page["nextPageToken"]
        end
      rescue Error => e
        return :absent if e.not_found? # the job would have been its tenant's first

        e.code == "permission_denied" ? :unknown : raise
      end

      def final?(entry, error, found)
        return false if error.is_a?(ConfigurationError) || error.outcome_unknown?
        return true if %w[invalid_argument already_exists].include?(error.code)
        return false unless found == :absent

        error.limit? ? entry.age > IN_FLIGHT_SECONDS : !error.transient? || error.reason.empty?
      end

      def given_up?(entry)
        entry.age > GIVE_UP_SECONDS && Sidekiq.settings.moved([entry.job["queue"]]).empty?
      end

      def keep(error)
        Log.warn("jobs still wait in #{KEY}: #{error.message}", cause: [KEY, error.reason])
        false
      end

      def postpone(entry)
        due = Time.now.to_f + (entry.age / 4).clamp(DELAY_SECONDS)
        redis("ZADD", KEY, "XX", due, entry.member)
      end

      def call(method, request, entry, age: 0)
        @client.call("JobService/#{method}", request,
                     tenant: entry.tenant, timeout: CALL_SECONDS, age:)
      end

      def redis(*command) = ::Sidekiq.redis { |connection| connection.call(*command) }
    end
  end
end
