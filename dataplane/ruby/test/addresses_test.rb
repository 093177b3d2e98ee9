# frozen_string_literal: true

require_relative "helper"

class AddressesTest < AdapterTest
  LIVE = "127.0.0.1"
  OFF = %w[127.0.0.2 127.0.0.3].freeze

  def setup
    super
    ENV["FAIRLEAD_ADDR"] = "localhost:#{server.port}"
    install
    @tried = []
  end

  def test_a_push_reaches_the_second_address
    resolving_to(OFF.first, LIVE) { Job.perform_async }

    assert_equal 1, submitted.size
    assert_empty on_redis
  end

  def test_a_failed_address_comes_last_when_the_connection_is_reopened
    client = Fairlead::Client.new("worker")
    resolving_to(*OFF, LIVE) do
      ping(client)
      reopening { ping(client) }
    end

    assert_equal [*OFF, LIVE, LIVE], @tried
  end

  def test_a_reopened_connection_follows_the_name
    client = Fairlead::Client.new("worker")
    resolving_to(LIVE) { ping(client) }
    resolving_to(OFF.first, LIVE) { reopening { ping(client) } }

    assert_equal [LIVE, OFF.first, LIVE], @tried
  end

  def test_a_short_call_leaves_the_next_address_to_the_next_call
    client = Fairlead::Client.new("worker")
    resolving_to(OFF.first, LIVE) do
      assert_predicate assert_raises(Fairlead::Error) { ping(client, timeout: 1) }, :outage?
      assert_empty ping(client)
    end
  end

  def test_the_addresses_share_the_timeout
    [[LIVE], OFF].each do |addresses|
      shares = []
      resolving_to(*addresses) do
        assert_raises(Net::OpenTimeout) do
          Fairlead::Addresses.new("localhost").try(600) { |_, seconds| time_out(seconds, shares) }
        end
      end

      assert_equal addresses.size, shares.size
      assert_in_delta 600, shares.sum, PATIENCE
    end
  end

  def test_a_ruby_that_races_the_addresses_gets_the_name
    client = Fairlead::Client.new("worker")
    resolving_to(OFF.first, LIVE, racing: true) { assert_empty ping(client, timeout: 1) }
  end

  # Like resolv-replace. That cannot be undone, so it needs a process of its own.
  def test_a_replaced_resolver_gets_the_name
    program = <<~RUBY
      TCPSocket.prepend(Module.new { def initialize(host, *, **) = abort(host) })
      Fairlead::Client.new("worker").call("Any/Ping", {}, timeout: #{PATIENCE})
    RUBY
    ruby = [RbConfig.ruby, "-I", File.expand_path("../lib", __dir__), "-r", "fairlead/client"]

    assert_equal "localhost\n", IO.popen([*ruby, "-e", program], err: %i[child out], &:read)
  end

  private

  def ping(client, timeout: PATIENCE) = client.call("Any/Ping", {}, timeout:)

  def time_out(seconds, shares = [])
    shares << seconds
    skip_time(seconds)
    raise Net::OpenTimeout
  end

  # Makes every connection look too old to use.
  def reopening(&)
    clock = Process.method(:clock_gettime)
    Process.stub(:clock_gettime, ->(*args) { clock.call(*args) + 3600 }, &)
  end

  # Gives the server's name these addresses. Like Ruby 3.3, a socket for the name tries only the
  # first, unless it is racing like Ruby 3.4. One for a machine that is off uses up the timeout of
  # its Net::HTTP.
  def resolving_to(*addresses, racing: false, &block)
    open = TCPSocket.method(:new)
    winner = racing ? LIVE : addresses.first
    connect = lambda do |host, port, *|
      @tried << (host == "localhost" ? winner : host)
      @tried.last == LIVE ? open.call(LIVE, port) : time_out(@timeout)
    end
    limit = ->(seconds, *, &work) { (@timeout = seconds) && work.call }

    Addrinfo.stub(:getaddrinfo, addresses.map { Addrinfo.ip(_1) }) do
      fast_fallback(racing) do
        Timeout.stub(:timeout, limit) { TCPSocket.stub(:open, connect, &block) }
      end
    end
  end

  def fast_fallback(enabled, &)
    return Socket.stub(:tcp_fast_fallback, enabled, &) if Socket.respond_to?(:tcp_fast_fallback)

    Socket.define_singleton_method(:tcp_fast_fallback) { enabled }
    begin
      yield
    ensure
      Socket.singleton_class.remove_method(:tcp_fast_fallback)
    end
  end
end
