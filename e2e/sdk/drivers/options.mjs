// Sends every option that the TypeScript SDK declares: options.mjs ADDR TOKEN JOB WEBHOOK.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Client, operation } from "../../../dataplane/typescript/dist/index.js";

const [addr, token, jobId, url] = process.argv.slice(2);
const client = new Client({ addr, token });
const unserved = operation("unserved");

const HOUR = 3_600_000;
const later = new Date(Date.now() + HOUR);
const secret = "a-raw-secret-0123456789";
const webhook = { url, secret, secondSecret: `${secret}0`, authorization: "Bearer abc" };

/** Sends each sample. Together they must use every member of the interface. */
async function sendAll(file, name, send, samples) {
  const path = new URL(`../../../dataplane/typescript/dist/${file}.d.ts`, import.meta.url);
  const [body] = readFileSync(path, "utf8").split(`interface ${name} {`)[1].split("\n}");
  const declared = body.match(/(?<=^ {4})\w+/gm);
  assert.deepEqual(new Set(samples.flatMap(Object.keys)), new Set(declared));

  for (const [i, options] of samples.entries()) await send(options, `${file}-${i}`);
}

await sendAll("batch", "BatchOptions", (options, id) => client.createBatch(id, options), [
  { webhook },
  { class: "batch", retention: HOUR, callback: webhook },
]);

await sendAll("job", "JobOptions", (options) => client.submit(unserved(Buffer.of(1), options)), [
  { key: "k", class: "batch", rank: "test", priority: 1000, preemptible: true },
  { notBefore: later, deadline: 2 * HOUR, timeout: HOUR, retention: HOUR },
  { attemptsMax: 3, backoff: { min: 1000, max: 2000 }, deadline: later },
  { atMostOnce: true, labels: { a: "b" }, concurrency: { db: 1 }, keepLog: true },
  { cost: 5, resources: { tokens: 8 }, budgets: { crm: 1 }, contentType: "image/png" },
  { batchId: "batch-0" },
  { after: { jobIds: [jobId], batchIds: ["closed"], runOnFailure: true }, class: "batch" },
  { webhook },
  { callback: webhook },
  { sequence: "s", traceparent: `00-${"1".repeat(32)}-${"1".repeat(16)}-01` },
  { uniqueKey: "u", uniquePolicy: "replace", delay: HOUR, delayMax: 2 * HOUR },
]);

// A job's webhook replaces its operation's, under either name.
await client.submit(operation("unserved", { webhook })(1, { callback: webhook }));
await client.submit(operation("unserved", { callback: webhook })(1, { webhook }));

const setSchedule = (options, id) => client.setSchedule(id, unserved(1), options);
await sendAll("schedule", "ScheduleOptions", setSchedule, [
  { cron: "@daily", timeZone: "Europe/Berlin", start: later, end: new Date(+later + 48 * HOUR) },
  { every: HOUR, overlap: "queue", catchUp: "all", catchUpWindow: HOUR, spread: 1000 },
  { everyDays: 2, localTime: "09:00", paused: true },
  { everyWeeks: 2, weekdays: ["mon"], localTime: "09:00" },
  { at: later },
]);
