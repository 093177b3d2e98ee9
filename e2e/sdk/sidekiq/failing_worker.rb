# frozen_string_literal: true

# Measures the harm of one worker among four that fails every job. The optional argument is the
# directory lib of another release's gem.
#
#   FAIRLEAD_BINARY=$PWD/fairlead .ci/sidekiq ruby e2e/sdk/sidekiq/failing_worker.rb
require_relative "rig/deployment"

JOBS = 300
JOB_SECONDS = 3
THREADS = 4

Deployment.open do |shop|
  shop.adapter_path = ARGV.first
  shop.use_fairlead
  3.times { shop.start_worker(threads: THREADS) }
  shop.start_worker(threads: THREADS) { ENV["SHOP_DISK_FULL"] = "1" }

  shop.run do
    arguments = (1..JOBS).map { ["acme/render-#{_1}", JOB_SECONDS] }
    Current.set(account: "acme") { RenderJob.perform_bulk(arguments) }
  end

  journal = shop.journal
  (0..JOBS).step(50) do |count|
    Patience.await("#{count} jobs", interval: 1) do
      journal.finished.size + shop.redis("ZCARD", "dead") >= count
    end
  end

  runs = journal.started.size
  puts "#{shop.redis("ZCARD", "dead")} of #{JOBS} jobs died."
  puts "#{runs - journal.finished.size} of #{runs} runs were on the broken worker."
  system({ **shop.server.env, "FAIRLEAD_AS" => "admin" }, Server::BINARY, "status")
end
