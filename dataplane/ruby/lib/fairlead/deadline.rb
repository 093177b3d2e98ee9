# frozen_string_literal: true

module Fairlead
  # The end of a wait, on the monotonic clock.
  class Deadline
    RETRY_DELAY = (0.05..0.4)

    def self.now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

    def initialize(seconds)
      @began = Deadline.now
      @at = @began + seconds
    end

    def elapsed = Deadline.now - @began
    def left = [@at - Deadline.now, 0.0].max
    def passed? = left.zero?

    # Sleeps before another try, or returns false if too little time is left for one.
    def pause
      return false if left < 2 * RETRY_DELAY.end

      sleep Random.new.rand(RETRY_DELAY) # applications seed the shared generator
      true
    end
  end
end
