// Values that must not be taken for others.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { operation, testing, Worker } from "../dist/index.js";
import { headerDelay } from "../dist/retry-after.js";

const send = operation("send");
const invalid = { code: "invalid_argument" };
const server = await testing.server();
const client = server.client();
after(() => server.close());

test("a zero is not the default", async () => {
  const names = ["attemptsMax", "timeout", "retention", "cost", "backoff", "concurrency"];
  for (const options of [...names.map((name) => ({ [name]: 0 })), { backoff: { min: 0 } }]) {
    assert.throws(() => send(1, options), invalid);
    assert.throws(() => operation("send", options), invalid);
  }
  assert.throws(() => send(1, { delayMax: 0 }), invalid);
  assert.throws(() => new Worker({ classes: [] }), invalid);

  await assert.rejects(client.createBatch("b", { retention: 0 }), invalid);
  await assert.rejects(client.job("j").retry({ attemptTimeout: 0 }), invalid);
  const weekly = { everyWeeks: 1, localTime: "09:00" };
  for (const more of [{ catchUpWindow: 0 }, { weekdays: [] }]) {
    await assert.rejects(client.setSchedule("s", send(1), { ...weekly, ...more }), invalid);
  }
});

test("an empty filter does not list everything", async () => {
  for (const filter of [{ operation: "" }, { operation: {} }, { states: [] }, { labels: {} }]) {
    await assert.rejects(client.jobs(filter).next(), invalid);
  }
});

test("a result that cannot be stored is left out", async () => {
  for (const value of [NaN, { at: Buffer.of(1), mean: Infinity }, "x".repeat(2 << 20)]) {
    const { outcome, result, resultError } = await testing.run(() => value, send());
    assert.deepEqual([outcome, result], ["succeeded", undefined]);
    assert.match(resultError, /NaN|Infinity|above 1 MiB/);
  }
});

test("Retry-After is read as in the other SDKs", () => {
  const path = new URL("../../../e2e/sdk/testdata/retry-after.json", import.meta.url);
  for (const [header, seconds] of Object.entries(JSON.parse(readFileSync(path, "utf8")))) {
    assert.equal(headerDelay(header, Date.UTC(2026, 0, 1)), 1000 * Math.max(1, seconds), header);
  }
});
