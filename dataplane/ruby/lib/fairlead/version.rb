# frozen_string_literal: true

module Fairlead
  VERSION = "0.17.0"
end
