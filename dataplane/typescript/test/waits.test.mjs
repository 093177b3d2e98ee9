// Waits in TypeScript. e2e/sdk has the cases that all SDKs share.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Fatal, operation, testing, Worker } from "../dist/index.js";

const [sync, page] = [operation("sync"), operation("page")];
const run = (handler, waits) => testing.run(handler, sync(), { waits });

async function sumPages({ wait, waitFor }) {
  const pages = await waitFor("pages", () => [1, 2].map(page), { timeout: 3_600_000 });
  if (wait("approval").timedOut || pages.timedOut) throw new Fatal("too late");
  let sum = -pages.failed;
  for await (const job of pages.jobs()) sum += job.result ?? 0;
  return sum;
}

test("a test runs a handler's waits step by step", async () => {
  const { outcome, wait, children } = await run(sumPages);
  assert.equal(outcome, "waiting");
  const batchIds = ["wait:job_test:pages"];
  assert.deepEqual(wait, { name: "pages", jobIds: [], batchIds, timeout: 3_600_000 });
  const [one, two] = children;
  assert.deepEqual([one.operation, one.payload, two.payload], ["page", 1, 2]);

  const pages = [
    { ...one, result: 40 },
    { ...two, error: "out of paper" },
  ];
  assert.equal((await run(sumPages, { pages })).wait.name, "approval");
  assert.equal((await run(sumPages, { pages, approval: "woken" })).result, 39);
  assert.equal((await run(sumPages, { pages, approval: "timed_out" })).outcome, "failed");

  const late = { pages: [{ ...one, unfinished: true }], approval: "woken" };
  assert.equal((await run(sumPages, late)).error.message, "too late");
});

test("the keys of children outlast a deployment", async () => {
  async function* jobs() {
    yield* [page(1), page(1, { key: "mine" }), page(1, { labels: { run: "2" } })];
  }
  const { children } = await run((task) => task.waitFor("pages", jobs));
  const derived = "wait:61a97968328c5674c3c7a08647c00eb3:";
  const keys = children.map((child) => child.job.key);
  assert.deepEqual(keys, [`${derived}1`, "mine", `${derived}2`]);
});

test("mistakes are fatal", async () => {
  for (const [handler, cause] of [
    [(task) => void task.waitFor("a", () => sleep(10, [])), /await it/],
    [(task) => task.waitFor("a", [page(1)]), /is not a function/],
    [(task) => task.waitFor("a", () => {}), /returned no jobs/],
    [(task) => task.waitFor("a", () => [page(1, { batchId: "b" })]), /job.batchId/],
    [(task) => task.waitFor("a", () => [], { jobs: [] }), /have no "jobs"/],
    [(task) => task.wait("a", { jobs: "job_1" }), /is not a list/],
    [(task) => task.wait("a", { timeout: NaN }), /wait.timeout/],
    [(task) => task.wait("a\n"), /wait.name/],
  ]) {
    const { outcome, error } = await run(handler);
    assert.equal(outcome, "failed", cause);
    assert.match(error.message, cause);
  }
});

test("a wait stands inside another error, and after it was caught", async () => {
  const wrap = (cause) => Promise.reject(new Error("cannot sync", { cause }));
  for (const caught of [wrap, () => "done"]) {
    const { outcome } = await run((task) => task.waitFor("a", () => []).catch(caught));
    assert.equal(outcome, "waiting");
  }
});

test("a timeout may pass during its wait", async () => {
  const handler = (task) => task.wait("a", { timeout: -1 }).timedOut;
  assert.equal((await run(handler, { a: "timed_out" })).result, true);
});

test("a job shows its waits", async (t) => {
  const server = await testing.server();
  t.after(() => server.close());

  const worker = new Worker().on(sync, sumPages).on(page, (task) => 10 * task.payload);
  await server.working(worker, async () => {
    const job = await server.client().submit(sync());
    while ((await job.info()).waits.length < 2) await sleep(20);
    const [pages, approval] = (await job.info()).waits;
    assert.deepEqual([pages.result, pages.succeeded, approval.result], ["finished", 2, "pending"]);

    assert.equal(await job.runNow(), true);
    assert.equal(await job.result(), 30);
    assert.equal((await job.info()).wakeUpPending, false);
  });
});
