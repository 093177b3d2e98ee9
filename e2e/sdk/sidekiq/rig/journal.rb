# frozen_string_literal: true

require "fileutils"
require "json"

require_relative "patience"

# Connects a trial and its application through files. Jobs record what they do and wait at gates,
# so a trial decides the order of events and no result depends on the machine's speed.
class Journal
  Entry = Struct.new(:event, :name, :jid, :time)

  # The journal of the application in this process.
  def self.current = new(ENV.fetch("RIG_DIRECTORY"))

  def initialize(directory)
    @directory = directory
    @path = File.join(directory, "journal")
  end

  def record(event, name)
    jid = Thread.current[:sidekiq_context]&.fetch(:jid, nil)
    File.write(@path, "#{JSON.generate([event, name, jid, Patience.now])}\n", mode: "a")
  end

  # Records a job's start and, unless the block is interrupted, its end.
  def run(name)
    record("started", name)
    yield if block_given?
    record("finished", name)
  end

  def entries(event)
    return [] unless File.exist?(@path)

    # The last line may still be incomplete. File.readlines could return its rest as another line.
    lines = File.read(@path).lines.select { |line| line.end_with?("\n") }
    lines.map { |line| Entry.new(*JSON.parse(line)) }.select { |entry| entry.event == event }
  end

  def names(event) = entries(event).map(&:name)
  def started = names("started")
  def finished = names("finished")

  def await(event, *expected)
    Patience.await("#{event}: #{expected.join(", ")}") { (expected - names(event)).empty? }
  end

  def open_gate(gate) = FileUtils.touch(gate_path(gate))

  # Waits until the gate is open.
  def pass(gate) = Patience.await("the gate #{gate}") { File.exist?(gate_path(gate)) }

  private

  def gate_path(gate) = File.join(@directory, "#{gate}.gate")
end
