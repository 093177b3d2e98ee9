// The SDK beside a second copy of itself, and under mock timers.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as copy from "../dist/bundler.mjs";
import { FairleadError, Fatal, operation, testing, Worker } from "../dist/index.js";

const plain = operation("plain");

test("errors and workers of another copy keep their meaning", async () => {
  class Gone extends copy.Fatal {}
  const older = Object.assign(new Error("snoozed"), { name: "Snooze", delay: 20 });
  for (const [error, outcome, delay] of [
    [new copy.Snooze(20), "released", 20],
    [older, "released", 20],
    [new copy.Yield(), "released", 1000],
    [new Error("no", { cause: new copy.RetryAfter(30) }), "retry", 30],
    [new Gone("no"), "failed"],
    [Object.assign(new Error("a library's"), { name: "Fatal" }), "retry"],
  ]) {
    const worker = new copy.Worker().on(plain, () => Promise.reject(error));
    const run = await testing.run(worker, plain());
    assert.deepEqual([run.outcome, run.delay], [outcome, delay]);
  }
  assert.throws(() => copy.operation(""), FairleadError);
  assert.ok(!(new Fatal("no") instanceof Gone));
});

test("mock timers stop neither a client nor a worker", { timeout: 90_000 }, async (t) => {
  const server = await testing.server();
  t.after(() => server.close());
  t.mock.timers.enable();
  const worker = new Worker({ logger: { warn() {} } }).on(plain, ({ iterate }) => {
    const until = performance.now() + 20; // long enough for the loop to need a turn
    return iterate(0, (n) => (performance.now() < until ? n + 1 : null));
  });
  assert.equal((await testing.run(worker, plain())).outcome, "succeeded");
  await server.working(worker, async () => {
    for (const job of await server.client().submitBatch([1, 2, 3].map(plain))) await job.result();
  });
});

test("a mock timer can still time out a test run", async (t) => {
  t.mock.timers.enable();
  const late = ({ signal, timeout }) => {
    t.mock.timers.tick(timeout);
    signal.throwIfAborted();
  };
  assert.equal((await testing.run(late, plain())).error.reason, "timed_out");
});
