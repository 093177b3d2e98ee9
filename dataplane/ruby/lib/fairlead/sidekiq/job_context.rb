# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # The first server middleware. It runs after Rails has reset its own state, and before the
    # application's middleware, so a tenant that the application names here is an earlier job's.
    class JobContext
      def call(_instance, job, _queue)
        Work.current = foreign = ForeignWork.new(job) unless Work.current
        Work.current.leftover ||= Tenant.leftover
        yield
      ensure
        Work.current = nil if foreign
      end
    end
  end
end
