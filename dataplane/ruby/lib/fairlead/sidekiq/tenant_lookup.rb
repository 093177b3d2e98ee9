# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Checks whether a tenant that was not found exists again.
    #
    # It uses a read, because rejected submissions would count a deleted tenant as unable to submit
    # in the health summary for as long as its jobs wait. A read also creates no tenant.
    class TenantLookup
      # All answers are forgotten at this interval. Each lookup is a call to the control plane.
      CACHE_SECONDS = 60
      TIMEOUT_SECONDS = 1.0

      def initialize(client)
        @client = client
        @lock = Mutex.new
        @errors = {} # by tenant
        @period = Deadline.new(0)
      end

      # Returns the Error that keeps the tenant's jobs waiting, or nil if they can be submitted.
      def error(tenant)
        @lock.synchronize do
          if @period.passed?
            @errors.clear
            @period = Deadline.new(CACHE_SECONDS)
          end
          @errors.fetch(tenant) { @errors[tenant] = read(tenant) }
        end
      end

      private

      def read(tenant)
        @client.call("JobService/ListJobs", { pageSize: 1 }, tenant:, timeout: TIMEOUT_SECONDS)
        nil
      rescue Error => e
        e if e.not_found? || e.outage?
      end
    end
  end
end
