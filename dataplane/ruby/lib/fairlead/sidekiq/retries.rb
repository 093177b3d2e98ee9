# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Tells the running job about an error that Sidekiq or Active Job has caught.
    module Retries
      # Error handlers also get the errors of hooks, and those that a job only reports.
      JOB_CONTEXT = "Job raised exception"
      # The second event is the last attempt of retry_on, whose block may swallow the error.
      ACTIVE_JOB_EVENTS = %w[enqueue_retry.active_job retry_stopped.active_job].freeze

      class << self
        # Server middleware would miss a class that does not load, as after a bad deploy.
        def watch_sidekiq(config)
          handler = lambda do |error, context, _config = nil|
            Work.current&.raised(error) if context[:context] == JOB_CONTEXT
          end
          config.error_handlers.unshift(handler)
          config.death_handlers << ->(job, error) { Work.current&.died(job, error) }
        end

        # retry_on enqueues a new job and returns, so Sidekiq sees no error.
        def watch_active_job
          ACTIVE_JOB_EVENTS.each do |event|
            ::ActiveSupport::Notifications.subscribe(event) do |_name, _start, _end, _id, payload|
              error = payload[:error]
              Work.current.raised(error) if error.is_a?(Exception) && running?(payload[:job])
            end
          end
        end

        private

        # The running job may call another one with perform_now, and succeed without it.
        def running?(active_job)
          arguments = Array(Work.current&.data&.fetch("args", nil))
          arguments.first.is_a?(Hash) && arguments.first["job_id"] == active_job.job_id
        end
      end
    end
  end
end
