// What keeps a heavy tenant from holding up the others of a client or a worker.

import assert from "node:assert/strict";
import { test } from "node:test";
import { FairleadError } from "../dist/index.js";
import { Budget, rest } from "../dist/retry.js";
import { Turns } from "../dist/turns.js";
import { Window } from "../dist/window.js";

const away = new FairleadError("unavailable", "away");
const rate = { limit: "submit_rate", bound: 20, retryAfter: 10 };
const rated = new FairleadError("resource_exhausted", "slow down", rate);
const times = (n, value) => Array(n).fill(value);

test("a tenant's calls wait alone, and give up together", async () => {
  const [turns, begun] = [new Turns(), []];
  const call = (tenant) =>
    turns.take(tenant, 0, async () => {
      begun.push(tenant);
      throw away;
    });
  const ends = await Promise.allSettled([...times(99, "heavy"), "quiet"].map(call));
  assert.deepEqual(begun, [...times(16, "heavy"), "quiet"]);
  assert(ends.every((end) => end.reason.code === "unavailable"));
  assert.equal(await turns.take("heavy", 0, async () => "answer"), "answer");
});

test("its refusals leave the retry budget alone", () => {
  const budget = new Budget();
  for (let i = 0; i < 1000; i++) budget.delay(0, 30_000, 1, rated);
  assert(budget.delay(0, 30_000, 1, away) <= 50);
});

test("it rests at most until its burst is back", () => {
  const rests = [0, 1, 500].map((n) => rest(times(n, rated)));
  assert.deepEqual(rests, [0, 1, 200]);
});

test("the window grows with short jobs, and closes at long ones", () => {
  const window = new Window(16, 2, 10);
  const short = (now) => {
    window.observe(now - 1, 16 + window.size, 16 + window.size);
    assert(!window.observe(now, 0, 0));
    return window.size;
  };
  const sizes = [50, 100, 150, 200, 250, 300, 350, 400].map(short);
  assert.deepEqual(sizes, [4, 8, 16, 32, 64, 128, 256, 256]);
  assert(!window.observe(450, 272, 272));
  assert(window.observe(500, 272, 272));
  assert.equal(short(550), 2);
});
