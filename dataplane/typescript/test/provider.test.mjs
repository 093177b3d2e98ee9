// Rate limits, forgotten connections, and handlers that call a provider.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { Fatal, operation, RetryAfter, testing, Worker } from "../dist/index.js";
import { Budget } from "../dist/retry.js";
import { Submitter } from "../dist/submit.js";
import { Transport } from "../dist/transport.js";

const PATIENCE = 90_000;
const server = await testing.server();
const client = server.client();
const row = operation("row");
const upTo = (length) => Array.from({ length }, (_, n) => n);
after(() => server.close());

/** Each request takes a simulated second, in which the server accepts 10 jobs. */
async function submitLimited(t, jobs, capacity = Infinity) {
  const seen = { now: 0, received: 0, accepted: [] };
  t.mock.method(performance, "now", () => seen.now);
  t.mock.method(Math, "random", () => 0);
  const rejection = { code: "resource_exhausted", limit: "submit_rate", retryAfter: "0.001s" };
  const admit = (job) => {
    seen.received++;
    if (seen.accepted.length >= Math.min(capacity, seen.now / 100)) return { rejection };
    return { jobId: `${seen.accepted.push(Number(job.payload.json))}` };
  };
  const post = async (_, body) => {
    seen.now += 1000;
    return { results: JSON.parse(body).jobs.map(admit) };
  };
  const results = await new Submitter({ post }, new Budget(), 30_000).submit("acme", jobs, {});
  return { ...seen, errors: results.filter((result) => result instanceof Error) };
}

test("a call continues while jobs are accepted, and resends few", async (t) => {
  const { errors, accepted, received } = await submitLimited(t, upTo(1600).map((n) => row(n)));
  assert.equal(errors.length, 0);
  assert.equal(accepted.length, 1600);
  assert(received < 3 * 1600, `${received} jobs were sent`);
});

test("a limited sequence keeps its order", async (t) => {
  const { accepted } = await submitLimited(t, upTo(600).map((n) => row(n, { sequence: "s" })));
  assert.deepEqual(accepted, upTo(600));
});

test("a call without progress ends", async (t) => {
  const { errors, now } = await submitLimited(t, upTo(500).map((n) => row(n)), 100);
  assert.deepEqual(errors.map((error) => error.limit), Array(400).fill("submit_rate"));
  assert.equal(now, 40_000);
});

for (const [whose, briefly] of [
  ["the SDK", () => ({ timeout: 10 })],
  ["the caller", () => ({ signal: AbortSignal.timeout(10) })],
]) {
  test(`forgotten connections cost one timeout of ${whose}`, async (t) => {
    const used = new Set();
    const forgetful = createServer({ keepAliveTimeout: PATIENCE }, ({ socket }, response) => {
      if (!used.has(socket)) response.end("{}");
      used.add(socket);
    });
    await once(forgetful.listen(0, "127.0.0.1"), "listening");
    t.after(() => forgetful.close().closeAllConnections());
    const transport = new Transport({ url: `http://127.0.0.1:${forgetful.address().port}` });
    const call = (options) => transport.post("JobService/GetJob", "{}", options);

    await Promise.all(upTo(4).map(() => call({})));
    await new Promise(setImmediate);
    await assert.rejects(call(briefly()));
    assert.deepEqual(await call({}), {});
  });
}

test("RetryAfter reads a header", (t) => {
  t.mock.method(Date, "now", () => Date.UTC(1994, 10, 6, 8, 49, 0));
  for (const [text, delay] of [
    [" 120 ", 120_000],
    ["1.5", 1500],
    ["9".repeat(400), 86_400_000],
    ["Sun, 06 Nov 1994 08:49:37 GMT", 37_000],
    ["Sun Nov  6 08:49:37 1994", 37_000],
    ["Sat, 05 Nov 1994 08:49:37 GMT", 1000],
    ["-3", 1000],
    [null, 1000],
  ]) {
    assert.equal(new RetryAfter(text).delay, delay, text);
  }
});

test("an oversized checkpoint fails the job", async () => {
  const big = "x".repeat(20_000);
  for (const handler of [(task) => task.checkpoint(big), (task) => task.iterate("", () => big)]) {
    const { outcome, error } = await testing.run(handler, row());
    assert.equal(outcome, "failed");
    assert.equal(error.field, "checkpoint");
  }
});

test("a final hook follows the server's answer in the job's context", async () => {
  const [storage, seen] = [new AsyncLocalStorage(), []];
  const worker = new Worker({ slots: 1, logger: { warn() {} } }).on(row, ({ tenant }) => {
    storage.enterWith(tenant);
    throw new Fatal("no");
  });
  const hooked = new Promise((resolve) => {
    worker.onFailure(async ({ task, final }) => {
      const { state } = await client.job(task.id).info();
      if (seen.push([final, storage.getStore(), state]) === 5) resolve();
    });
  });
  await client.submitBatch(upTo(5).map((n) => row(n)));
  await server.working(worker, () => hooked);
  assert.deepEqual(seen, Array(5).fill([true, "acme", "failed"]));
});

/** Sends SIGTERM to a worker whose handler blocks, and returns the job once the worker is gone. */
async function terminateBlocked(t, name, jobOptions, runOptions) {
  const program = `
    import { writeSync } from "node:fs";
    import { Worker } from "${new URL("../dist/index.js", import.meta.url)}";
    process.on("SIGTERM", () => {});
    await new Worker({ drainTimeout: 0, stopGrace: 0, timeoutGrace: 0 }).on("${name}", () => {
      writeSync(1, "blocking");
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    }).run(${runOptions});`;
  const job = await client.submit(operation(name, jobOptions)());
  const env = { FAIRLEAD_ADDR: server.addr, FAIRLEAD_TOKEN: server.keys.worker };
  const child = spawn(process.execPath, ["--input-type=module", "--eval", program], { env });
  t.after(() => child.kill("SIGKILL"));

  await once(child.stdout, "data");
  child.kill("SIGTERM");
  await once(child, "exit");
  return job.info();
}

/** Whether this Node lets a thread hear signals. Node 24 does not. */
function hasSignalBinding() {
  const probe = 'process.binding("signal_wrap").Signal.name';
  return spawnSync(process.execPath, ["--eval", probe]).status === 0;
}

test("SIGTERM ends a worker whose event loop is blocked", { timeout: PATIENCE }, async (t) => {
  if (!hasSignalBinding()) return t.skip("the next test covers a Node without the binding");

  const { state, attempts } = await terminateBlocked(t, "block", {}, "");
  assert.equal(state, "ready");
  assert.equal(attempts.at(-1).outcome, "released");
});

test("without signals, a timeout ends a blocked worker", { timeout: PATIENCE }, async (t) => {
  const runOptions = hasSignalBinding() ? "{ signal: new AbortController().signal }" : "";
  const { attempts } = await terminateBlocked(t, "deaf", { timeout: 1000 }, runOptions);
  assert.equal(attempts[0].outcome, "timed_out");
});
