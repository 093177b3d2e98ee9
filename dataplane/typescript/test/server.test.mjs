// What is particular to Node, against a real server. e2e/sdk has what all SDKs share.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { EventEmitter, getEventListeners, once } from "node:events";
import { after, test } from "node:test";
import { Client, Job, operation, testing, Worker } from "../dist/index.js";

const server = await testing.server();
const client = server.client();
const idle = operation("idle");
const newWorker = (options) => new Worker({ logger: { warn() {} }, ...options });
after(() => server.close());

test("every option reaches the server", async () => {
  const minute = 60_000;
  const job = await client.submit(
    idle(Buffer.from("a,b"), {
      ...{ key: "all", class: "batch", rank: "test", priority: -2000, contentType: "text/csv" },
      ...{ delay: 10 * minute, deadline: new Date(Date.now() + 60 * minute), timeout: minute },
      ...{ attemptsMax: 3, backoff: { min: 1500, max: minute }, retention: 2 * minute, cost: 5 },
      ...{ labels: { a: "b" }, concurrency: { k: 2 }, resources: { calls: 1 }, preemptible: true },
    }),
  );
  const answer = await fetch(`${server.addr}/fairlead.v1.JobService/GetJob`, {
    method: "POST",
    headers: { Authorization: `Bearer ${server.keys.acme}`, "Content-Type": "application/json" },
    body: JSON.stringify({ jobId: job.id }),
  });
  const stored = (await answer.json()).job;
  assert.deepEqual(stored, {
    ...stored,
    ...{ class: "CLASS_BATCH", state: "JOB_STATE_DELAYED", priority: -2, preemptible: true },
    ...{ executionTimeout: "60s", retention: "120s", cost: "5", resources: { calls: 1 } },
    payload: { data: "YSxi", contentType: "text/csv" },
    retry: { attemptsMax: 3, delayMin: "1.500s", delayMax: "60s" },
    concurrencyKeys: [{ key: "k", max: "2" }],
  });
  const listed = await client.jobs({ states: ["delayed"], labels: { a: "b" } }).next();
  assert.equal(listed.value.key, "all");
});

test("a worker logs its start", async () => {
  const lines = [];
  const logger = { warn() {}, info: (line) => lines.push(line) };
  const worker = new Worker({ addr: server.addr, token: server.keys.worker, slots: 3, logger });
  await worker.on("started", () => {}).run({ signal: AbortSignal.timeout(1) });
  const line = `fairlead: worker started: operations started, 3 slots, server ${server.addr}`;
  assert.deepEqual(lines, [line]);
});

test("a job names others and a callback", async () => {
  const first = await client.submit(idle(null));
  const callback = { url: "http://127.0.0.1/never", secret: "s".repeat(16) };
  const second = await client.submit(idle(null, { after: { jobIds: [first.id] }, callback }));
  assert.match(await second.explain(), new RegExp(first.id));
  for (const unknown of [{ batchId: "nowhere" }, { budgets: { nowhere: 1 } }]) {
    await assert.rejects(client.submit(idle(null, unknown)), /nowhere/);
  }
  assert.throws(() => idle(null, { after: { jobs: [first.id] } }), /jobs/);
});

test("half a surrogate pair and a bad option fail alone", async () => {
  const jobs = [idle(1, { labels: { a: "\ud83e" } }), idle("\ud83e"), idle(1, { cost: "high" })];
  const { results } = await client.submitBatch(jobs).catch((error) => error);
  assert.match(results[0].message, /surrogate/);
  assert(results[1] instanceof Job);
  assert.match(results[2].message, /^job.cost/);
});

test("an application's own client hears of its quota", async () => {
  Object.assign(process.env, server.env);
  const create = "tenant create metered --quota jobs=1,per=month --token".split(" ");
  execFileSync(process.env.FAIRLEAD_BINARY || "fairlead", [...create, server.keys.admin]);
  const job = await new Client({ tenant: "metered" }).submit(idle(1));
  assert.match(job.quotaWarning, /jobs=1/);
});

test("no option or value is dropped in silence", async () => {
  await assert.rejects(client.submit(idle(1), { key: "k" }), /no "key"/);
  assert.throws(() => new Client({ url: server.addr }), /no "url".*addr/);
  assert.throws(() => new Worker({ concurrency: 1 }), /no "concurrency".*slots/);
  assert.throws(() => idle(1, { attempts: 3 }), /attemptsMax/);
  assert.throws(() => idle(1, { key: 0 }), /string/);
  assert.throws(() => idle(1, { deadline: Date.now() }), /timestamp/);
  assert.throws(() => idle([{ ids: new Set([1]) }]), /Set in "\[0\].ids"/);
  assert.throws(() => idle(Promise.resolve(1)), /Promise/);
  await client.submitBatch([{}, [{}, 1n, null, new Date()]].map(idle));
});

test("what is no job or no handle is named", async () => {
  const rows = (async function* () {})();
  await assert.rejects(client.submitBatch(rows), /collect asynchronous/);
  await assert.rejects(client.waitAll(["job_1"]), /client.job\(id\)/);
});

test("a retry keeps the delay unless it is overridden", async () => {
  const job = await client.submit(idle(undefined, { delay: 3_600_000 }));
  assert(await job.cancel());
  await job.retry();
  assert.equal((await job.info()).state, "delayed");
  assert(await job.cancel());
  await job.retry({ now: true, dropDeadline: true });
  assert.equal((await job.info()).state, "ready");
});

test("a retry replaces the timeout", async () => {
  const job = await client.submit(idle(undefined, { timeout: 60_000 }));
  assert(await job.cancel());
  await assert.rejects(job.retry({ attemptTimeout: 48 * 3_600_000 }), /execution_timeout is 48h/);
  await job.retry({ attemptTimeout: 600_000 });
  assert.equal((await job.info()).state, "ready");
});

test("giving up a wait leaves the job alone", async () => {
  const job = await client.submit(idle());
  const controller = new AbortController();
  const { signal } = controller;
  await assert.rejects(job.result({ signal, timeout: 10 }), { name: "TimeoutError" });
  assert.equal(getEventListeners(signal, "abort").length, 0);
  setImmediate(() => controller.abort(new Error("enough")));
  await assert.rejects(client.waitAll([job], { signal }), /enough/);
  assert.match(await job.explain(), /worker/);
  assert(await job.cancel());
  await assert.rejects(job.result(), { name: "JobFailed", message: /cancelled/ });
  await job.retry();
  assert.equal((await job.info()).state, "ready");
});

test("thousands of callers submit and wait at once", async () => {
  const double = operation("double");
  const worker = newWorker({ slots: 100 }).on(double, (task) => 2 * task.payload);
  const call = async (_, n) => assert.equal(await (await client.submit(double(n))).result(), 2 * n);
  await server.working(worker, () => Promise.all(Array.from({ length: 2000 }, call)));
});

test("whatever a handler does, only its own job fails", async () => {
  const handlers = [
    () => Promise.reject(undefined),
    () => Promise.reject(new Error("\ud83e".repeat(100_000))),
    () => Promise.reject(Object.assign(new Error("no"), { token: "a secret" })),
    (task) => task.use({ tokens: NaN }),
  ];
  const odd = operation("odd");
  const worker = newWorker().on(odd, (task) => handlers[task.payload](task));
  const jobs = await client.submitBatch(handlers.map((_, i) => odd(i, { attemptsMax: 1 })));
  for (const job of await server.working(worker, () => client.waitAll(jobs))) {
    assert.deepEqual([job.state, job.attempt], ["failed", 1]);
    assert.doesNotMatch(job.error, /a secret/);
  }
});

test("a handler that ignores the stop is abandoned, and its job goes back", async () => {
  const { addr, keys } = server;
  const handlers = new EventEmitter();
  const worker = newWorker({ addr, token: keys.worker, drainTimeout: 0, stopGrace: 0 });
  worker.on("deaf", () => new Promise(() => handlers.emit("started")));
  const job = await client.submit(operation("deaf")());
  const running = worker.run();
  await Promise.race([once(handlers, "started"), running]);
  worker.stop(); // only once: after a second stop it has just a second to report
  await running;
  const { state, failedAttempts, lostAttempts } = await job.info();
  assert.deepEqual([state, failedAttempts, lostAttempts], ["ready", 0, 0]);
  await server.working(worker, () => once(handlers, "started")); // it must end as well
});

test("a server that does not start says why", async () => {
  await assert.rejects(testing.server({ binary: "./absent" }), /FAIRLEAD_BINARY/);
  await assert.rejects(testing.server({ args: ["--nonsense"] }), /nonsense/);
});
