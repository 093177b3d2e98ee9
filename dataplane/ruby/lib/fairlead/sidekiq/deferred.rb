# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Stores the jobs that a limit has rejected, until the Resubmitter pushes them again.
    #
    # One thread of Sidekiq pushes all retries and scheduled jobs, so a flood must not become due
    # there. But a separate set would strand its jobs after a downgrade or removal of the gem. A job
    # is therefore scheduled for a late fallback time, and an index has the time when it is due.
    module Deferred
      # A sorted set by due time. A member is a job's fallback time, a space, and its jid as JSON.
      INDEX = "fairlead:deferred"
      # This key exists while a worker reads the index, and for long enough to span a deployment.
      # The previous release's gem indexes its rejected jobs only then.
      READER = "fairlead:resubmitter"
      READER_SECONDS = 300
      KEYS = [INDEX, "schedule", READER].freeze
      FALLBACK_SECONDS = 600
      # The index expires this long after the last rejection, so a removed gem leaves nothing.
      INDEX_SECONDS = 86_400

      # A claim postpones jobs instead of removing them, so that a killed process loses none.
      CLAIM_SECONDS = 60
      # Up to this many jobs run twice if the process is killed before it can remove them.
      CLAIM_JOBS_MAX = 25

      # A claimed job's text, its score in the scheduled set, and its member of the index.
      Entry = Struct.new(:text, :fallback, :member)

      # A member has no job if Sidekiq's poller or an operator has taken or rescheduled it.
      # A full Redis rejects the SET, which must not keep the jobs from leaving it.
      CLAIM = <<~LUA
        local index, schedule, reader = unpack(KEYS)
        local now, due, fallback, limit, reader_seconds = unpack(ARGV)
        redis.pcall("SET", reader, 1, "EX", reader_seconds)

        local members = redis.call("ZRANGE", index, "-inf", now, "BYSCORE", "LIMIT", 0, limit)
        if #members == 0 then return nil end

        local entries = {}
        for _, member in ipairs(members) do
          redis.call("ZREM", index, member)
          local score, jid = string.match(member, "^(%S+) (.*)$")
          for _, text in ipairs(redis.call("ZRANGE", schedule, score, score, "BYSCORE")) do
            if string.find(text, '"jid":' .. jid, 1, true) then
              local claimed = fallback .. " " .. jid
              redis.call("ZADD", schedule, fallback, text)
              redis.call("ZADD", index, due, claimed)
              table.insert(entries, {text, fallback, claimed})
            end
          end
        end
        return entries
      LUA

      # The same text with another score was scheduled again, and may be the job's only copy.
      REMOVE = <<~LUA
        local index, schedule = unpack(KEYS)
        for i = 1, #ARGV, 3 do
          local text, fallback, member = unpack(ARGV, i, i + 2)
          redis.call("ZREM", index, member)
          if tonumber(redis.call("ZSCORE", schedule, text)) == tonumber(fallback) then
            redis.call("ZREM", schedule, text)
          end
        end
      LUA

      class << self
        # Takes jobs whose "at" is their due time, and yields them for the scheduled set.
        def add(jobs)
          yield(jobs.map { |job| job.merge("at" => job["at"] + FALLBACK_SECONDS) })
          index(jobs)
        end

        # Returns the next due jobs, or nil if the index has no due member.
        def claim
          now = Time.now.to_f
          due = now + CLAIM_SECONDS
          entries = run(CLAIM, now, due, due + FALLBACK_SECONDS, CLAIM_JOBS_MAX, READER_SECONDS)
          entries&.map { Entry.new(*_1) }
        end

        def remove(entries) = run(REMOVE, *entries.flat_map(&:to_a))

        private

        # The jobs are already stored, so an error must not make the caller push them again.
        def index(jobs)
          members = jobs.flat_map do |job|
            [job["at"], "#{job["at"] + FALLBACK_SECONDS} #{::Sidekiq.dump_json(job["jid"])}"]
          end

          ::Sidekiq.redis do |redis|
            redis.pipelined do |pipeline|
              pipeline.call("ZADD", INDEX, members)
              pipeline.call("EXPIRE", INDEX, INDEX_SECONDS)
            end
          end
        rescue RedisClient::Error, ConnectionPool::TimeoutError => e
          Log.warn("rejected jobs will be #{FALLBACK_SECONDS / 60} minutes late: #{e.message}",
                   cause: [:index, e.class])
        end

        def run(script, *args) = ::Sidekiq.redis { _1.call("EVAL", script, KEYS.size, KEYS, args) }
      end
    end
  end
end
