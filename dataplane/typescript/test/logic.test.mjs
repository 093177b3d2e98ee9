// The parts that need no server.

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { test } from "node:test";
import { Contact } from "../dist/contact.js";
import { resolve } from "../dist/endpoint.js";
import { Client, FairleadError } from "../dist/index.js";
import { parse, stringify } from "../dist/json.js";
import { Budget, PollLength } from "../dist/retry.js";

const away = new FairleadError("unavailable", "away");
const pick = (...choices) => choices[randomInt(choices.length)];
const some = (make) => Array.from({ length: randomInt(5) }, make);
const piece = () => pick('"', "\\", "12345678901234567890", "\ud83e", "🦀", "$1");
const text = () => some(piece).join("");

function value(depth) {
  if (depth > 0) {
    const members = some(() => [text(), value(randomInt(depth))]);
    return pick(members, Object.fromEntries(members));
  }
  const big = 2n ** BigInt(randomInt(53, 200)) + BigInt(randomInt(3));
  return pick(big, -big, 2 ** 53 - 1, Math.random(), Math.random() * 1e300, text(), null, true);
}

test("random documents survive JSON", () => {
  for (let i = 0; i < 3000; i++) {
    const original = value(randomInt(4));
    assert.deepEqual(parse(stringify(original)), original);
  }
});

test("a bigint stays a number when the application gives it a toJSON", (t) => {
  BigInt.prototype.toJSON = () => "text";
  t.after(() => delete BigInt.prototype.toJSON);
  assert.equal(stringify([1n]), "[1]");
});

test("the budget allows a burst of retries, and then 10 a second", () => {
  const budget = new Budget();
  let retries = 0;
  while (budget.delay(0, 3050, 1, away) !== undefined) retries++;
  assert.equal(retries, 130);
});

test("polls become shorter than a proxy's limit", () => {
  const poll = new PollLength();
  assert(!poll.wasCut(10, away));
  assert(poll.wasCut(8000, away));
  assert.equal(poll.ms, 6000);
});

test("a worker endures a refused key for a minute, once it was accepted", () => {
  const refused = new FairleadError("unauthenticated", "no");
  const contact = new Contact(() => {});
  assert(contact.isFinal(0, refused));
  contact.answered();
  assert(!contact.isFinal(1e6, away));
  assert(!contact.isFinal(2e6, refused));
  assert(!contact.isFinal(2e6 + 59_000, refused));
  assert(contact.isFinal(2e6 + 60_000, refused));
});

test("wrong settings are named", () => {
  for (const [field, wrong] of [
    ["addr", "http://jobs.invalid"],
    ["addr", "ftp://localhost"],
    ["token", "a\r\nb: c"],
    ["caFile", "package.json"],
    ["tenant", ""],
    ["retryFor", NaN],
  ]) {
    const options = { addr: "https://localhost", token: "t", [field]: wrong };
    assert.throws(() => new Client(options), { field });
  }
  assert.equal(resolve("worker", { addr: "a.invalid:7", token: "t" }).url, "https://a.invalid:7");
});
