// Submission order, against a server that fails in every way.

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { FairleadError, operation } from "../dist/index.js";
import { Submitter } from "../dist/submit.js";

const chance = (percent) => randomInt(100) < percent;
const isInvalid = (n) => n % 397 === 11;
const isUndecodable = (n) => n % 613 === 23;
const failsSchema = (n) => n % 829 === 37;
const validate = async (n) => (failsSchema(n) ? { issues: [{ message: "no" }] } : { value: n });
const step = operation("step", { schema: { "~standard": { version: 1, validate } } });

/** Accepts jobs as a cell does. Their payloads count up in the order of the calls. */
class Server {
  accepted = new Set();

  async post(_, body) {
    await nextTurn();
    const jobs = JSON.parse(body).jobs.map((job) => [Number(job.payload.json), job.sequence]);
    if (chance(5)) throw new FairleadError("unavailable", "before");
    if (jobs.some(([n]) => isUndecodable(n))) throw new FairleadError("invalid_argument", "no");
    const broken = new Set();
    const unlucky = chance(10) ? randomInt(jobs.length) : -1;
    const results = jobs.map(([n, sequence], i) => {
      if (!this.accepted.has(n)) {
        const earlier = { code: "aborted", reason: "EARLIER_JOB_REJECTED" };
        if (broken.has(sequence)) return { rejection: earlier };
        const code = isInvalid(n) ? "invalid_argument" : i === unlucky && "unavailable";
        if (code) return broken.add(sequence) && { rejection: { code } };
      }
      this.accepted.add(n);
      return { jobId: `${n}` };
    });
    if (chance(5)) throw new FairleadError("unavailable", "after");
    return { results };
  }
}

test("no job overtakes another", async () => {
  const server = new Server();
  const submitter = new Submitter(server, { earn() {}, delay: () => 0 }, 150_000);
  const sequences = [];
  const calls = [];
  for (let i = 0; i < 60; i++) {
    const size = i % 20 === 5 ? 1700 : [1, 1, 3, 14][randomInt(4)];
    const own = Array.from({ length: size }, () => sequences.push(`s${randomInt(8)}`) - 1);
    const caller = new AbortController();
    const jobs = own.map((n) => step(n, { sequence: sequences[n] }));
    calls.push({ own, caller, done: submitter.submit("acme", jobs, caller) });
    if (chance(30)) await nextTurn();
    if (chance(10)) calls[randomInt(calls.length)].caller.abort();
  }
  for (const { own, caller, done } of calls) {
    const results = await done;
    const stopped = new Set();
    own.forEach((n, i) => {
      const accepted = server.accepted.has(n);
      assert.ok(!accepted || !stopped.has(sequences[n]), `${n} follows a job that failed`);
      if (!caller.signal.aborted) {
        const doomed = [isInvalid, isUndecodable, failsSchema].some((is) => is(n));
        assert.equal(accepted, !doomed && !stopped.has(sequences[n]), `job ${n}`);
        assert.equal(results[i].jobId, accepted ? `${n}` : undefined);
      }
      if (!accepted) stopped.add(sequences[n]);
    });
  }
  const last = new Map();
  for (const n of server.accepted) {
    assert.ok(n > (last.get(sequences[n]) ?? -1), `${n} is out of order`);
    last.set(sequences[n], n);
  }
});
