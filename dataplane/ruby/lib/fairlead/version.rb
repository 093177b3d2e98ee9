# frozen_string_literal: true

module Fairlead
  VERSION = "0.16.0"
end
