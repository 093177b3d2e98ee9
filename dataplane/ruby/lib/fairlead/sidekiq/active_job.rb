# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # Decides an Active Job's tenant at the call. Rails may push the job only after the commit,
    # when the caller already works for another tenant.
    module ActiveJobTenant
      ADAPTER = "ActiveJob::QueueAdapters::SidekiqAdapter"

      # ActiveJob.perform_all_later does not call #enqueue.
      #
      # From 8.1.2, Rails prepends a method that calls `super` after the commit. It does so when
      # Active Record loads, which may be before or after the installation. Ruby cannot reorder
      # prepended modules, so each one gets a new wrapper, and only the outermost wrapper acts.
      module Bulk
        def self.install = ::ActiveJob.singleton_class.prepend(wrapper).extend(self)

        def self.wrapper
          Module.new.tap do |wrapper|
            wrapper.define_method(:perform_all_later) do |*jobs|
              outermost = singleton_class.ancestors.first == wrapper
              jobs.flatten.grep(ActiveJobTenant).each(&:choose_fairlead_tenant) if outermost
              super(*jobs)
            end
          end
        end

        def prepend(*modules) = super(Bulk.wrapper, *modules)
      end

      def enqueue(...)
        choose_fairlead_tenant
        super
      end

      def serialize
        @fairlead_tenant ? super.merge(Tenant::FIELD => @fairlead_tenant) : super
      end

      def deserialize(data)
        @fairlead_tenant = @fairlead_stored_tenant = data[Tenant::FIELD]
        super
      end

      # A job that enqueues itself again, as with retry_on, keeps its tenant.
      def choose_fairlead_tenant
        on_sidekiq = queue_adapter.class.ancestors.any? { |ancestor| ancestor.name == ADAPTER }
        @fairlead_tenant = @fairlead_stored_tenant || Tenant.choose if on_sidekiq && Pools.own?
      end
    end
  end
end
