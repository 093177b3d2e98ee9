# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # The first server middleware of a capsule with its own fetcher. It records the running job,
    # as Fetcher does in other capsules.
    class JobContext
      def call(_instance, job, _queue)
        Work.current = foreign = ForeignWork.new(job) unless Work.current
        yield
      ensure
        Work.current = nil if foreign
      end
    end
  end
end
