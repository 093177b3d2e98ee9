// The parts that need no server.

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { test } from "node:test";
import { Contact } from "../dist/contact.js";
import { findRejection } from "../dist/details.js";
import { resolve } from "../dist/endpoint.js";
import { Client, FairleadError, Worker } from "../dist/index.js";
import { parse, stringify } from "../dist/json.js";
import { findProxy } from "../dist/proxy.js";
import { Budget, PollLength } from "../dist/retry.js";

const away = new FairleadError("unavailable", "away");
const pick = (...choices) => choices[randomInt(choices.length)];
const some = (make) => Array.from({ length: randomInt(5) }, make);
const piece = () => pick('"', "\\", "12345678901234567890", "\ud83e", "🦀", "$1");
const text = () => some(piece).join("");

// From Node 24, JSON.parse can mistake a key with an escape for a similar key that it has seen
// before. Such keys therefore begin with a number that is used only once.
let keys = 0;
function key() {
  const name = text();
  return JSON.stringify(name).includes("\\") ? `${keys++}:${name}` : name;
}

function value(depth) {
  if (depth > 0) {
    const members = some(() => [key(), value(randomInt(depth))]);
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

test("NO_PROXY takes domains, ports and networks", () => {
  const proxyOf = (url, no_proxy) =>
    findProxy(new URL(url), undefined, { https_proxy: "proxy.invalid:3128", no_proxy });
  for (const [url, direct, proxied] of [
    ["https://a.b.invalid", "*|x, B.invalid|.b.invalid|*.invalid|a.b.invalid:443", "|.a.b.invalid"],
    ["https://ab.invalid:7", "ab.invalid:7", "b.invalid|ab.invalid:8|10.0.0.0/8"],
    ["https://192.0.2.7", "192.0.2.7|192.0.2.0/24", "2.7|192.0.2.8/32|2001:db8::/32|a/b"],
    ["https://[2001:db8::1]:7", "2001:db8::1|[2001:db8::1]:7|2001:db8::/32", "2001:db8::2"],
  ]) {
    for (const list of direct.split("|")) assert.equal(proxyOf(url, list), undefined, list);
    for (const list of proxied.split("|")) assert(proxyOf(url, list), list);
  }
  assert.equal(proxyOf("https://localhost") ?? proxyOf("http://a.invalid"), undefined);
  const socks = () => findProxy(new URL("https://a.invalid"), "socks5://me:secret@proxy.invalid");
  assert.throws(socks, ({ message }) => /NO_PROXY/.test(message) && !/secret/.test(message));
});

test("a rejection's numbers are decoded, and unknown fields are skipped", () => {
  const read = (hex) => {
    const value = Buffer.from(hex.replaceAll(" ", ""), "hex").toString("base64url");
    return findRejection([{ type: "other" }, { type: "fairlead.v1.Rejection", value }]);
  };
  const found = read("0a0161 38ffffffffffffffffff01 40ac02 4a08080210 80cab5ee01 7d00000000");
  const { code, value, bound, retryAfter } = found;
  assert.deepEqual([code, value, bound, parseFloat(retryAfter)], ["a", "-1", "300", 2.5]);
  for (const bad of ["", "0a05", "0a0161 38ff", "0a0161 0f"]) assert.throws(() => read(bad));
});

test("a wrong variable is named, unless an option replaces it", () => {
  for (const [name, wrong, right, options] of [
    ["SLOTS", "many", "8", { slots: 1 }],
    ["PREFETCH_TIME", "2s", "2.5ms", { prefetchTime: 1 }],
    ["LEASE", "30", "1m30s", { leaseDuration: 5000 }],
    ["DRAIN_TIMEOUT", "-1s", "0", { drainTimeout: 1 }],
    ["STOP_AT_LEASE_END", "maybe", "True", { stopAtLeaseEnd: false }],
  ]) {
    const field = `FAIRLEAD_WORKER_${name}`;
    process.env[field] = wrong;
    assert.throws(() => new Worker(), { field });
    new Worker(options);
    process.env[field] = right;
    new Worker();
    delete process.env[field];
  }
});
