# frozen_string_literal: true

module Fairlead
  VERSION = "0.15.0"
end
