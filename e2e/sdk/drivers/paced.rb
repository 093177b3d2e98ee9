# frozen_string_literal: true

# The Ruby application of balancers_test.go. It submits jobs until it is killed. A job with an error
# would go to Redis. The gem does not return IDs, so an accepted job is an empty event.

require "securerandom"
require "fairlead/client"
require "fairlead/sidekiq/submitter"

$stdout.sync = true
submitter = Fairlead::Sidekiq::Submitter.new(Fairlead::Client.new("application"))

loop do
  spec = { operation: ARGV.fetch(0), idempotencyKey: SecureRandom.hex(16), retryKey: true }
  error, = submitter.submit(nil, [spec])
  puts JSON.generate({ message: error&.message }.compact)
  sleep 0.2
end
