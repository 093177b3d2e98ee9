# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Keeps the jobs of sidekiq-unique-jobs on Redis, because its reaper frees the lock of a job
    # that it cannot find there.
    module UniqueJobs
      def self.job?(job) = job.key?("lock_digest")

      def self.announce
        return unless defined?(::SidekiqUniqueJobs)

        Log.warn("jobs with a lock of sidekiq-unique-jobs stay on Redis, without fair scheduling " \
                 "or tenants' limits")
      end
    end
  end
end
