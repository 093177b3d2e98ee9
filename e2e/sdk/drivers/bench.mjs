// Prints jobs a second: bench.mjs JOBS submit, or bench.mjs JOBS work PREFETCH.

import assert from "node:assert";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { Agent, request } from "node:http";
import { json } from "node:stream/consumers";
import { operation, testing, Worker } from "../../../dataplane/typescript/dist/index.js";

const JOBS = Number(process.argv[2]);
const TURNS = 5;
const noop = operation("noop");

function* noops(count) {
  for (let n = 0; n < count; n++) yield noop({ n });
}

const rate = (jobs, began) => (1000 * jobs) / (performance.now() - began);

async function submit(server) {
  const client = server.client();
  const size = Math.floor(JOBS / TURNS / 500) * 500;
  const url = `${server.addr}/fairlead.v1.JobService/SubmitBatch`;
  const agent = new Agent({ keepAlive: true });
  const headers = {
    Authorization: `Bearer ${server.keys.application}`,
    "Fairlead-Tenant": "acme",
    "Content-Type": "application/json",
  };
  const ways = {
    // Has keys as the SDK does, since they cost the server time.
    async raw() {
      for (let sent = 0; sent < size; sent += 500) {
        const key = randomUUID();
        const jobs = Array.from({ length: 500 }, (_, n) => ({
          operation: "noop",
          payload: { json: { n } },
          idempotencyKey: key + n,
          retryKey: true,
        }));
        const call = request(url, { method: "POST", agent, headers }).end(JSON.stringify({ jobs }));
        const [response] = await once(call, "response");
        assert((await json(response)).results.at(-1).jobId);
      }
    },
    sdk: () => client.submitBatch(noops(size)),
    async sdk_by_500() {
      for (let sent = 0; sent < size; sent += 500) await client.submitBatch(noops(500));
    },
  };
  const rates = {};
  for (let turn = 0; turn < TURNS; turn++) {
    for (const [name, way] of Object.entries(ways)) {
      const began = performance.now();
      await way();
      (rates[name] ??= []).push(rate(size, began));
    }
  }
  const median = (turns) => turns.sort((a, b) => a - b)[TURNS >> 1];
  return Object.fromEntries(Object.entries(rates).map(([name, turns]) => [name, median(turns)]));
}

async function work(server) {
  await server.client().submitBatch(noops(JOBS));
  const setting = process.argv[4].endsWith("ms") ? "prefetchTime" : "prefetch";
  const prefetch = process.argv[4] === "default" ? {} : { [setting]: parseInt(process.argv[4]) };
  const worker = new Worker({ slots: 16, ...prefetch });
  let count = 0;
  const done = new Promise((resolve) => {
    worker.on(noop, () => {
      if (++count === JOBS) resolve();
    });
  });
  const began = performance.now();
  return server.working(worker, () => done.then(() => ({ jobs: rate(JOBS, began) })));
}

const server = await testing.server();
console.log(JSON.stringify(await (process.argv[3] === "submit" ? submit : work)(server)));
await server.close();
