// Return values that cannot be stored.

import assert from "node:assert/strict";
import { test } from "node:test";
import { operation, testing, Worker } from "../dist/index.js";

const send = operation("send");

test("finished work succeeds without its result, and its log says why", async (t) => {
  const server = await testing.server();
  t.after(() => server.close());

  const response = { request: {} };
  response.request.response = response;
  const unreadable = { toJSON: assert.fail };
  const values = [response, globalThis, Symbol(), { headers: new Map([[1, 2]]) }, unreadable];
  const warnings = [];
  const logger = { warn: (text) => warnings.push(text) };
  const worker = new Worker({ logger }).on(send, (task) => values[task.payload]);

  await server.working(worker, async () => {
    for (const index of values.keys()) {
      const job = await server.client().submit(send(index));
      assert.equal(await job.result(), undefined);
      const { attempts } = await job.info({ logs: true });
      assert.match(attempts[0].log, /without a result.*JSON/);
    }
  });
  assert.equal(warnings.filter((text) => text.includes("is left out")).length, 1);
});

test("work that was not awaited fails", async () => {
  const worker = new Worker().on(send, () => [1, 2].map(async (n) => n));
  const { outcome, error } = await testing.run(worker, send());
  assert.equal(outcome, "failed");
  assert.match(error.message, /await it/);
});

test("a value without a JSON form does not hide work that was not awaited", async () => {
  const circle = {};
  circle.self = circle;

  for (const first of [new Set(), circle]) {
    const worker = new Worker().on(send, () => ({ first, sent: [Promise.resolve()] }));
    assert.equal((await testing.run(worker, send())).outcome, "failed");
  }
});

test("a Set or a Map does not hide work that was not awaited", async () => {
  for (const sent of [new Set([Promise.resolve()]), new Map([[1, Promise.resolve()]])]) {
    const worker = new Worker().on(send, () => sent);
    assert.equal((await testing.run(worker, send())).outcome, "failed");
  }
});
