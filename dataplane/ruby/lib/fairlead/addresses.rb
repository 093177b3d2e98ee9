# frozen_string_literal: true

require "net/http"
require "socket"
require "timeout"
require_relative "deadline"

module Fairlead
  # Tries each address of the server's name. Before Ruby 3.4, an address whose machine is off uses
  # up all of Net::HTTP's open_timeout, and the others are never tried.
  class Addresses
    # The least time that an address gets, so that many addresses do not fail a slow network.
    CONNECT_SECONDS_MIN = 2.0

    # Net::HTTP also reconnects by itself, so only its own method sees every new connection.
    module Connection
      attr_writer :fairlead_addresses

      private

      def connect
        timeout = open_timeout
        @fairlead_addresses.try(timeout) do |address, seconds|
          @ipaddr = address # the setter raises once the session has started
          self.open_timeout = seconds
          super()
        end
      ensure
        self.open_timeout = timeout
      end
    end

    def initialize(host)
      @host = host
      @failed = [] # the latest is last; it is replaced and never changed, so it needs no lock
    end

    # Makes a Net::HTTP connect through this object, unless its socket should get the name.
    def attach(http)
      http.extend(Connection).fairlead_addresses = self unless ruby_races? || sockets_patched?
      nil
    end

    # Yields addresses, each with its share of the timeout, until the block connects.
    def try(timeout)
      deadline = Deadline.new(timeout)
      untried = lookup(timeout)

      begin
        address = untried.shift
        share = [deadline.left / (untried.size + 1), CONNECT_SECONDS_MIN].max
        yield address, [share, timeout].min
      rescue Net::OpenTimeout, SystemCallError
        @failed = (@failed - [address]) + [address]
        untried.empty? || deadline.passed? ? raise : retry
      end
      nil
    end

    private

    # From 3.4, Ruby tries the next address after a quarter of a second. Other engines may have the
    # setting without applying it to TCPSocket.
    def ruby_races?
      RUBY_ENGINE == "ruby" && Socket.respond_to?(:tcp_fast_fallback) && Socket.tcp_fast_fallback
    end

    # An application may have replaced the resolver of TCPSocket, as resolv-replace does. The
    # system's resolver may then know other addresses for the name.
    def sockets_patched? = !TCPSocket.instance_method(:initialize).source_location.nil?

    # Returns the addresses in the resolver's order, but those that have failed come last.
    def lookup(timeout)
      found = Timeout.timeout(timeout, Net::OpenTimeout) { resolve }
      failed = @failed &= found
      (found - failed) + failed
    end

    # Net::HTTP gets a name that does not resolve, and reports it as usual.
    def resolve
      Addrinfo.getaddrinfo(@host, nil, nil, :STREAM).map(&:ip_address).uniq
    rescue SocketError
      [@host]
    end
  end
end
