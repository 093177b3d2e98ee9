// Schedules, batches, probes, tracing and packaging, against a real server.

import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client, operation, outboxStatement, testing, Worker } from "../dist/index.js";
import openTelemetry from "./opentelemetry.cjs";

const server = await testing.server();
const client = server.client();
const connection = { addr: server.addr, token: server.keys.worker };
const newWorker = (options) => new Worker({ logger: { warn() {} }, ...connection, ...options });
after(() => server.close());

test("a schedule is created, replaced, run and deleted", async () => {
  const [report, hour] = [operation("report", { attemptsMax: 2 }), 3_600_000];
  const times = { cron: "0 3 * * *", timeZone: "Asia/Tokyo", overlap: "allow", paused: true };
  const more = { catchUp: "all", catchUpWindow: hour, spread: 1000 };
  await client.setSchedule("nightly", report(1), { every: hour, paused: true });
  await client.setSchedule("nightly", report(2), { ...times, ...more });
  const nightly = await client.setSchedule("nightly", report(2), { ...times, ...more });
  const jobId = await nightly.run();
  assert.equal((await client.job(jobId).info()).payload, 2);
  const { paused, runs } = await nightly.info();
  assert.deepEqual([paused, runs[0].kind, runs[0].jobId], [true, "manual", jobId]);
  await nightly.resume();
  const { value } = await client.schedules().next();
  assert.deepEqual([value.id, value.nextTimes[0].getUTCHours()], ["nightly", 18]);
  const period = { start: new Date(Date.now() - 96 * hour), end: new Date(Date.now() - 48 * hour) };
  assert((await nightly.backfill(period)) >= 2);
  await nightly.pause();
  await nightly.delete();
  await assert.rejects(nightly.info(), { code: "not_found" });
  await assert.rejects(client.setSchedule("x", report(), {}), /exactly one of cron, every/);
  await assert.rejects(client.setSchedule("x", report(), { cron: "no" }), /cron/);
});

test("a misleading cron step is logged", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const set = (cron) => client.setSchedule("sync", operation("sync")(), { cron, paused: true });
  await set("*/90 * * * *");
  await set("0 */36 * * *");
  await (await set("*/60 * * * *")).delete();

  const lines = warn.mock.calls.map((call) => call.arguments[0]);
  assert.equal(lines.length, 2);
  assert.match(lines[0], /schedule sync: .*every hour/);
  assert.match(lines[1], /schedule sync: .*every day/);
});

test("a batch runs its follow-up jobs", async () => {
  const [row, summary] = ["row", "summary"].map(operation);
  const batch = await client.createBatch("import", { class: "batch", retention: 3_600_000 });
  await client.submitBatch([1, 2, 3].map((n) => row(n, { batchId: batch.id, class: "batch" })));
  await assert.rejects(batch.wait({ timeout: 1 }), { name: "TimeoutError" });
  const { state, thenJobId } = await batch.close({ then: summary(), onFailure: summary() });
  assert.equal(state, "closed");
  const worker = newWorker().on(row, () => {});
  worker.on(summary, (task) => task.payload);
  const ends = () => Promise.all([batch.wait(), client.job(thenJobId).result()]);
  const [done, result] = await server.working(worker, ends);
  assert.deepEqual([done.state, done.counts.succeeded, done.counts.failed], ["succeeded", 3, 0]);
  assert.deepEqual(result, { batch: "import" });
  assert.deepEqual((await client.batch("import").info()).counts, done.counts);
});

test("an asynchronous schema rejects only the invalid jobs", async () => {
  const validate = async (value) => (value % 2 ? { issues: [{ message: "odd" }] } : { value });
  const even = operation("even", { schema: { "~standard": { version: 1, validate } } });
  await assert.rejects(client.submit(even(1)), /odd/);
  await assert.rejects(outboxStatement("acme", even(1)), /odd/);
  const { results } = await client.submitBatch([1, 2, 3].map(even)).catch((error) => error);
  assert.deepEqual(results.map((result) => /odd/.test(result.message)), [true, false, true]);
  assert.equal((await results[1].info()).payload, 2);
});

test("the hook hears of the last attempt, and of a stuck handler", async () => {
  const [flaky, seen] = [operation("flaky", { attemptsMax: 2, backoff: { min: 100 } }), []];
  const worker = newWorker({ timeoutGrace: 0, slots: 8 }).on(flaky, (task) =>
    task.lastAttempt ? new Promise(() => {}) : assert.fail("first"),
  );
  const hooked = new Promise((resolve) => {
    worker.onFailure(({ error, final }) => seen.push(error.message) && final && resolve());
  });
  const job = await client.submit(flaky(null, { timeout: 1000 }));
  await server.working(worker, () => Promise.all([job.wait(), hooked]));
  assert.match(seen.at(-1), /the handler did not stop/);
});

test("the probes follow the worker's life", async () => {
  const events = new EventEmitter();
  const info = (line) => /health/.test(line) && events.emit("url", new URL(line.split(" ").pop()));
  const worker = newWorker({ healthListen: "127.0.0.1:0", logger: { warn() {}, info } });
  worker.on("held", () => (events.emit("started"), once(events, "release")));
  const running = worker.run();
  const [url] = await once(events, "url");
  const status = async (path) => (await fetch(new URL(path, url))).status;
  while ((await status("/-/ready")) !== 200) await sleep(20);

  const second = newWorker({ healthListen: url.host }).on("held", () => {});
  await assert.rejects(second.run(), { field: "healthListen", message: /EADDRINUSE/ });
  await Promise.all([once(events, "started"), client.submit(operation("held")())]);
  worker.stop();
  while ((await status("/-/ready")) !== 503) await sleep(20);
  assert.deepEqual([await status("/-/health"), await status("/")], [200, 404]);
  events.emit("release");
  await running;
  assert.throws(() => newWorker({ healthListen: "localhost" }), /:8081/);
});

test("one trace covers a submission, its attempt and the jobs that it submits", async () => {
  const options = { addr: server.addr, token: server.keys.acme };
  const traced = new Client({ ...options, openTelemetry });
  const [parent, child] = ["parent", "child"].map(operation);
  let row;
  const worker = newWorker({ openTelemetry }).on(parent, async () => {
    await traced.submitBatch([child(), child()]);
    row = await outboxStatement("acme", child(), { openTelemetry });
    throw new RangeError("no");
  });
  const job = await traced.submit(parent(null, { attemptsMax: 1 }));
  await server.working(worker, () => job.wait());
  const [send, batch, attempt] = openTelemetry.ended;
  assert.deepEqual([send.name, attempt.name], ["send parent", "process parent"]);
  assert.deepEqual([attempt.parent, batch.parent], [send.spanId, attempt.spanId]);
  for (const span of [send, attempt]) assert.equal(span.attributes["messaging.message.id"], job.id);
  assert.deepEqual([attempt.status.code, attempt.attributes["error.type"]], [2, "RangeError"]);
  assert.equal(JSON.parse(row.values[4]).traceparent, `00-${send.traceId}-${attempt.spanId}-01`);

  const broken = { ...openTelemetry, trace: { getTracer: assert.fail } };
  await new Client({ ...options, openTelemetry: broken }).submit(child());
});

const PROGRAM = `
  import fairlead, { Client, Fatal, operation, Worker } from "fairlead";
  import required from "./required.cjs";
  import api from "@opentelemetry/api";

  const packaged = operation("packaged");
  const worker = new Worker({ token: process.argv[2] }).on(packaged, () => {
    if (required.Fatal === Fatal && fairlead.Fatal === Fatal) return "one copy";
  });
  const running = worker.run();
  const job = await new Client({ tenant: "acme" }).submit(packaged());
  console.log(await job.result(), api.ended[0].name);
  worker.stop();
  await running;`;

for (const bundled of [false, true]) {
  test(`import and require share one copy ${bundled ? "in a bundle" : "in Node"}`, async (t) => {
    if (bundled && spawnSync("esbuild", ["--version"]).error) return t.skip("no esbuild");
    const cwd = mkdtempSync(join(tmpdir(), "fairlead-"));
    t.after(() => rmSync(cwd, { recursive: true }));
    const env = { ...process.env, ...server.env };
    const run = (...command) => promisify(execFile)(...command, { cwd, env });
    const install = (from, to) =>
      cpSync(new URL(from, import.meta.url), join(cwd, "node_modules", to), { recursive: true });
    for (const file of ["dist", "package.json"]) install(`../${file}`, `fairlead/${file}`);
    install("opentelemetry.cjs", "@opentelemetry/api/index.js");
    writeFileSync(join(cwd, "required.cjs"), `module.exports = require("fairlead");`);
    writeFileSync(join(cwd, "app.mjs"), PROGRAM);
    if (bundled) {
      // The stand-in is CommonJS and imports from Node, so it cannot be part of an ES module.
      const flags = "--bundle --format=esm --platform=node --external:@opentelemetry/api";
      await run("esbuild", ["app.mjs", "--outfile=out.mjs", "--minify", ...flags.split(" ")]);
      rmSync(join(cwd, "node_modules/fairlead"), { recursive: true });
    }
    const args = [bundled ? "out.mjs" : "app.mjs", server.keys.worker];
    assert.equal((await run(process.execPath, args)).stdout, "one copy send packaged\n");
  });
}
