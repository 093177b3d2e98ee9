# frozen_string_literal: true

require "English"
require "fileutils"

require_relative "patience"

# A child process in its own process group, so that it can be killed with its children.
class Program
  attr_reader :pid

  # Runs the block in the child, with the additional environment and with its output in the log.
  def initialize(log, env = {})
    @log = log
    FileUtils.touch(log)
    @pid = fork do
      Process.setpgid(0, 0)
      ENV.update(env)
      Dir.chdir(File.dirname(log))
      redirect_streams
      skip_teardown
      yield
    end
  end

  def output = File.read(@log).scrub

  # Returns the exit status, or nil while the process runs.
  def status = @status ||= Process.wait2(pid, Process::WNOHANG)&.last

  # Waits for a condition, but fails at once if the process ends without meeting it.
  def await(description)
    Patience.await(description) do
      ended = status
      yield || (ended && raise("#{name} ended before #{description}: #{ended}"))
    end
  end

  # Waits until the process has succeeded.
  def finish
    Patience.await("the end of #{name}") { status }
    raise "#{name} failed: #{status}" unless status.success?
  end

  def signal(signal) = Process.kill(signal, pid)

  # Runs the block while the process is stopped. The signal alone may take effect later.
  def suspended
    signal("STOP")
    Process.wait(pid, Process::WUNTRACED)
    yield
  ensure
    signal("CONT")
  end

  def stop
    signal("TERM")
    finish
  end

  def kill
    return if status

    # A new child may not have its own group yet.
    [pid, -pid].each do |target|
      Process.kill("KILL", target)
    rescue Errno::ESRCH, Errno::EPERM
      next
    end
    Patience.await("the end of #{name}") { status }
  end

  private

  def name = File.basename(@log, ".log")

  # Freeing the inherited heap would copy all of it. Later exit handlers still run, before this one.
  def skip_teardown
    at_exit do
      error = $ERROR_INFO
      exit!(error.status) if error.is_a?(SystemExit)
      exit!(true) unless error
    end
  end

  def redirect_streams
    $stdin.reopen(File::NULL)
    [$stdout, $stderr].each do |stream|
      stream.reopen(@log, "a")
      stream.sync = true
    end
  end
end
