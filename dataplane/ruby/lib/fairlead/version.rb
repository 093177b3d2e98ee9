# frozen_string_literal: true

module Fairlead
  VERSION = "0.18.0"
end
