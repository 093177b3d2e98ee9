# frozen_string_literal: true

require_relative "helper"

# From 8.1.2, Rails wraps perform_all_later when Active Record loads, and pushes after the commit.
class BulkCommitTest < AdapterTest
  class Report < ActiveJob::Base
    self.queue_adapter = :sidekiq
    self.logger = nil
  end

  # The stand-in for Rails's wrapper stays, but it acts only inside `transaction`.
  def load_active_record
    wrapper = Module.new do
      def perform_all_later(*jobs)
        callbacks = Thread.current[:after_commit] or return super
        callbacks << -> { super(jobs.flatten) }
        nil
      end
    end
    ActiveJob.singleton_class.prepend(wrapper)
  end

  def transaction
    callbacks = Thread.current[:after_commit] = []
    yield
    Thread.current[:after_commit] = nil
    callbacks.each(&:call)
  end

  def test_the_tenant_is_chosen_once_and_at_the_call
    asked = 0
    install { "account-#{asked += 1}" }
    load_active_record

    transaction do
      %w[acme globex].each do |id|
        Adapter.with_tenant(id) { ActiveJob.perform_all_later([Report.new, Report.new]) }
      end
      ActiveJob.perform_all_later(Report.new)
      assert_empty tenants
    end
    assert_equal [%w[acme globex account-1], 1], [tenants, asked]
  end
end
