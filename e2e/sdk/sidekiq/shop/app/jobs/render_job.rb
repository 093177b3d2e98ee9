# frozen_string_literal: true

# A costly job with three attempts, which fails at once on a broken worker.
class RenderJob
  include Sidekiq::Job

  sidekiq_options retry: 2

  def perform(name, seconds)
    Journal.current.run(name) do
      broken = ENV.key?("SHOP_DISK_FULL")
      sleep(broken ? 0.02 : seconds)
      raise Errno::ENOSPC if broken
    end
  end
end
