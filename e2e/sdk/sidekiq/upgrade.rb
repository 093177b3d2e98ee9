# frozen_string_literal: true

require_relative "rig/trial"

# The last release's gem works with this server, beside this gem and after it. `.ci/released gem`
# runs this file, and passes the released gem's lib directory.
class UpgradeTrial < Trial
  RELEASED = File.dirname(File.realpath("fairlead", ARGV.fetch(0)))

  def test_upgrade_and_back
    outcome = on_fairlead do
      names = push_with_both_gems("producers")
      drain(released { shop.start_worker }, names)

      announce_resubmitter
      names += push_with_both_gems("mixed")
      old = released { shop.start_worker }
      new = shop.start_worker
      journal.await("finished", *names)
      new.stop
      drain(old, names)

      names += push_with_both_gems("back")
      make_due("schedule")
      drain(released { shop.start_worker }, names)
    end

    assert_equal outcome.started.uniq, outcome.started
  end

  private

  def released
    shop.adapter_path = RELEASED
    yield
  ensure
    shop.adapter_path = nil
  end

  # Pushes accepted and rejected jobs, and returns their names.
  def push_with_both_gems(phase)
    names = []
    rejecting_acme { names = released { push("#{phase}-old") } + push("#{phase}-new") }
    assert_equal(2, released { shop.run { Sidekiq::Queue.new.size } })
    names
  end

  def push(name)
    rejected = numbered("acme/#{name}", 5)
    shop.run do
      enqueue(rejected)
      as("globex") { CheckoutJob.perform_async("globex/#{name}") }
    end
    rejected + checkout("globex/#{name}")
  end
end

exit Minitest.run(["--no-plugins"])
