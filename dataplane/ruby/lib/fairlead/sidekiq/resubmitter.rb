# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Pushes deferred and unanswered jobs when they are due. Each worker process has one, with its
    # own thread.
    class Resubmitter
      POLL_SECONDS = 1.0
      # No push starts in the last part of a claim, because another process could repeat it.
      PUSH_SECONDS = 15
      # A shutdown waits this long for the claimed jobs. The rest wait for the claim's end.
      JOIN_SECONDS = 5.0

      # Runs the client middleware for each job, as Sidekiq's poller does, but stores nothing. The
      # jobs can then share a request.
      class Preparer < ::Sidekiq::Client
        # Returns nil if a middleware has dropped the job.
        def prepare(job)
          @prepared = nil
          push(job)
          @prepared
        end

        private

        def raw_push(payloads)
          @prepared = payloads.first
        end
      end

      def initialize(config)
        @preparer = Preparer.new(config:)
        @client = ::Sidekiq::Client.new(config:)
        @unanswered = Unanswered.new
        @running = Thread::Queue.new
      end

      def start
        @thread = Thread.new do
          until @running.closed?
            guarded { push_due }
            @running.pop(timeout: POLL_SECONDS)
          end
        end
        @thread.name = "fairlead.resubmit"
      end

      def quiet = @running.close
      def join = @thread.join(JOIN_SECONDS)

      def push_due
        until @running.closed?
          settled = guarded { @unanswered.settle_due { |job, error| divert(job, error) } }
          entries = Deferred.claim
          push(entries, Deadline.new(Deferred::CLAIM_SECONDS - PUSH_SECONDS)) if entries
          break unless settled || entries
        end
      end

      private

      # Sidekiq's client would submit a ready job to Fairlead once more.
      def divert(job, error)
        Sidekiq.producer.divert([[job, error]]) do |jobs|
          next @client.send(:raw_push, jobs) if jobs.first.key?("at")

          ::Sidekiq.redis do |redis|
            redis.call("SADD", "queues", job["queue"])
            redis.call("LPUSH", "queue:#{job["queue"]}", ::Sidekiq.dump_json(jobs.first))
          end
        end
      end

      def push(entries, deadline)
        prepared = entries.filter_map do |entry|
          guarded { [entry, @preparer.prepare(::Sidekiq.load_json(entry.text))] }
        end

        prepared.group_by { |_, job| job && destination(job) }.each do |destination, group|
          break if deadline.passed?

          @client.send(:raw_push, group.map(&:last)) if destination
          Deferred.remove(group.map(&:first))
        end
      end

      # A request has one tenant, and Sidekiq stores a list of jobs where its first job belongs.
      def destination(job) = [Tenant.of(job), job["queue"], job.key?("at")]

      # Returns the block's result, or nil after an error.
      def guarded
        yield
      rescue StandardError => e
        Log.warn("cannot push rejected jobs again: #{e.message}", cause: [:resubmit, e.class])
        nil
      end
    end
  end
end
