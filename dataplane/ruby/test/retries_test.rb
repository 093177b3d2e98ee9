# frozen_string_literal: true

require_relative "helper"
require "sidekiq/processor"

# Runs leased jobs through Sidekiq's own processor, and checks their outcomes.
class RetriesTest < AdapterTest
  class Unreadable < IOError
    def message = raise("no message")
  end

  class Native
    include Sidekiq::Job

    def perform(how)
      case how
      when "raise" then raise IOError, "down"
      when "skip" then raise Sidekiq::JobRetry::Skip
      when "report" then _context.handle_exception(IOError.new)
      when "nest" then Active.perform_now("raise")
      end
    end
  end

  class Active < ActiveJob::Base
    self.queue_adapter = :sidekiq
    self.logger = nil

    retry_on IOError
    retry_on(KeyError, attempts: 1) { nil }
    discard_on RangeError

    def perform(how)
      case how
      when "raise" then raise IOError, "down"
      when "unreadable" then raise Unreadable
      when "exhaust" then raise KeyError, "last"
      when "discard" then raise RangeError
      when "poll" then retry_job(wait: 60)
      when "nest" then Active.perform_now("raise")
      end
    end
  end

  def teardown
    Adapter::Work.current = nil
    super
  end

  def processor
    worker = Sidekiq::Config.new(error_handlers: [], death_handlers: [])
    worker.redis = { url: "unix://#{DIRECTORY}/redis" }
    worker.logger = config.logger
    worker[:job_logger] = Sidekiq::JobLogger
    Adapter::Retries.watch_sidekiq(worker)
    Sidekiq::Processor.new(worker.default_capsule)
  end

  def native(how, **rest) = { class: Native.name, args: [how], **rest }

  def active(how)
    wrapper = ActiveJob::QueueAdapters::SidekiqAdapter::JobWrapper
    { class: wrapper.name, args: [Active.new(how).serialize] }
  end

  def outcome(job)
    json = JSON.generate({ jid: "a", queue: "default", retry: true, **job })
    message = { "jobId" => "a", "payload" => { "json" => json } }
    reporter = Adapter::Reporter.new(Fairlead::Client.new("worker"))
    lease = Adapter::Lease.new(message, "s", nil)
    work = Adapter::LeasedWork.new(Adapter::Slots.new(1), reporter, lease).tap(&:start)

    begin
      processor.send(:process, work)
    rescue IOError, NameError, Sidekiq::JobRetry::Skip
      nil # Sidekiq replaces the thread
    end
    server.requests("Report").last["outcomes"].first
  end

  def error(...) = outcome(...).fetch("success")["retriedError"]

  def test_a_failed_run_succeeds_with_its_error
    assert_match(/\AIOError: down\n.*retries_test/, error(native("raise")))
    assert_match(/\ANameError/, error(native("raise", class: "Undeployed")))
    assert_match(/\AIOError: down/, error(active("raise")))
    assert_match(/\AKeyError: last/, error(active("exhaust")))
    assert_match(/Unreadable/, error(active("unreadable")))
  end

  def test_other_runs_have_no_error
    %w[return skip report nest].each { assert_nil error(native(_1)), _1 }
    %w[return discard poll nest].each { assert_nil error(active(_1)), _1 }
  end

  def test_a_death_remains_a_failure
    [0, false].each { assert outcome(native("raise", retry: _1)).dig("failure", "fatal") }
  end
end
