# frozen_string_literal: true

module Fairlead
  VERSION = "0.19.0"
end
