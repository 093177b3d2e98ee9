# frozen_string_literal: true

require_relative "helper"
require "action_mailer"
require "global_id"

# Runs the manual's recipes as they are printed.
class GuideTest < AdapterTest
  DOCS = File.expand_path("../../../docs", __dir__)

  def self.example(text, page: "develop/sidekiq.md")
    blocks = File.read(File.join(DOCS, page)).scan(/^```ruby\n(.*?)^```/m).flatten
    class_eval(blocks.find { _1.include?(text) }, page)
  end

  GlobalID.app = "guide"
  Import = Struct.new(:id, :account_id) do
    include GlobalID::Identification

    def self.find_by(id:) = id == 1 ? new(1, "acme") : nil
    def self.pending = [new(1, "acme"), new(2, "globex")]
    def account = Struct.new(:id).new(account_id)
  end

  example("module TenantFromArguments")
  example("class TenantMailJob")
  example("class DispatchJob")
  [ImportJob, TenantMailJob].each do |job|
    job.queue_adapter = :sidekiq
    job.logger = nil
  end

  class Mailer < ApplicationMailer
    def finished(*) = nil
  end

  def setup
    super
    install(queues: %w[default mailers]) { "current" }
  end

  def test_active_job
    [1, 2].each { ImportJob.perform_later(_1) }
    Adapter.with_tenant("outer") { [1, 2].each { ImportJob.perform_later(_1) } }
    assert_equal %w[acme current acme outer], tenants
  end

  def test_mailers
    acme, globex = Import.pending
    Mailer.finished("text", acme).deliver_later
    Mailer.with(import: globex).finished.deliver_later
    Mailer.finished("text").deliver_later
    assert_equal %w[acme globex current], tenants
  end

  # After a DeserializationError, retry_on enqueues a job whose arguments are not loaded.
  def test_a_retry_keeps_its_tenant
    ImportJob.perform_later(1)
    Mailer.finished(Import.pending.last).deliver_later
    submitted.each { ActiveJob::Base.deserialize(_1["args"].first).enqueue }
    assert_equal %w[acme globex acme globex], tenants
  end

  def test_native_jobs
    self.class.example("class TenantMiddleware")
    SyncJob.perform_async(7)
    SyncJob.perform_bulk([[8], [9], [nil]])
    SyncJob.perform_in(60, 10)
    Sidekiq::ScheduledSet.new.each(&:add_to_queue)
    Job.perform_async(11)
    assert_equal %w[7 8 9 current 10 current], tenants
  ensure
    config.client_middleware.remove(TenantMiddleware)
  end

  def test_a_dispatcher
    DispatchJob.new.perform
    assert_equal %w[acme globex], tenants
  end

  def test_offboarding
    server.on("SubmitBatch") { rejection("failed_precondition", "PAUSED") }
    %w[acme globex].each do |tenant|
      Adapter.with_tenant(tenant) do
        Job.perform_bulk(Array.new(60) { [_1] })
        ActiveJob.perform_all_later(ImportJob.new(2))
      end
    end

    self.class.example("ScheduledSet", page: "tenants/offboarding.md")
    left = Sidekiq::ScheduledSet.new.map { Adapter::Tenant.of(_1.item) }
    assert_equal({ "globex" => 61 }, left.tally)
  end
end
