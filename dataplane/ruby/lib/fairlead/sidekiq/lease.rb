# frozen_string_literal: true

module Fairlead
  module Sidekiq
    # The right to run one attempt of a job.
    class Lease
      # The session that got the lease, and the cell that takes its reports.
      attr_reader :session, :cell

      # The Outcome message, and the end of the attempts to report it. The Reporter sets them.
      attr_accessor :outcome, :report_deadline

      # Whether Fairlead has taken the lease back.
      attr_accessor :lost

      def initialize(message, session, cell)
        @message = message
        @session = session
        @cell = message["cell"] || cell
        @lost = false
      end

      def job_id = @message["jobId"]
      def tenant = @message["tenant"].to_s
      def payload = @message.dig("payload", "json").to_s
      def ref = @message.slice("jobId", "token")

      def start
        @started_at = Deadline.now
      end

      def run_time = @started_at && format("%.6fs", Deadline.now - @started_at)
    end
  end
end
