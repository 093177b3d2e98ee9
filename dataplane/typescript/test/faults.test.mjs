// What goes wrong inside real applications: shared context, wrapped errors, npm and proxies.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { spawnSync } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import * as http from "node:http";
import { connect } from "node:net";
import { pipeline } from "node:stream";
import { buffer } from "node:stream/consumers";
import { after, mock, test } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { Client, Fatal, operation, Snooze, testing, Worker } from "../dist/index.js";

for (const name in process.env) if (/_proxy$/i.test(name)) delete process.env[name];
// Only the tests' own proxy knows jobs.invalid, and no query for it may leave this process.
mock.method(dns, "lookup", (host, options, done = options) => {
  const found = options.all ? [[{ address: host, family: 4 }]] : [host, 4];
  process.nextTick(done, ...(host === "127.0.0.1" ? [null, ...found] : [new Error("no DNS")]));
});

const server = await testing.server();
const client = server.client();
const silent = { warn() {} };
after(() => server.close());

async function listen(t, listener) {
  await once(listener.listen(0, "127.0.0.1"), "listening");
  t.after(() => listener.close().closeAllConnections());
  return `http://127.0.0.1:${listener.address().port}`;
}

async function runAll(worker, jobs) {
  const handles = await client.submitBatch(jobs);
  return server.working(worker, () => client.waitAll(handles));
}

test("every job starts in a fresh context", async () => {
  const [storage, enter] = [new AsyncLocalStorage(), operation("enter")];
  const worker = new Worker({ slots: 3, logger: silent }).on(enter, async ({ id }) => {
    const inherited = storage.getStore() ?? null;
    storage.enterWith(id);
    await new Promise(setImmediate);
    return [inherited, storage.getStore() === id];
  });
  const jobs = await runAll(worker, Array.from({ length: 30 }, () => enter()));
  for (const job of jobs) assert.deepEqual(job.result, [null, true]);
});

test("failures keep their causes, and only final ones are logged as errors", async () => {
  const logged = { warn: [], error: [] };
  const logger = { warn: (m) => logged.warn.push(m), error: (m) => logged.error.push(m) };
  const fetching = operation("fetching");
  const worker = new Worker({ logger }).on(fetching, () => {
    const refused = Object.assign(new Error("connect failed"), { code: "EREFUSED", key: "secret" });
    const cause = new AggregateError([refused, { key: "secret" }]);
    throw (refused.cause = new TypeError("fetch failed" + "!".repeat(20_000), { cause }));
  });
  const [job] = await runAll(worker, [fetching(1, { attemptsMax: 2, backoff: { min: 100 } })]);
  assert.match(job.error, /^TypeError: fetch failed[^]*connect failed[^]*EREFUSED/);
  assert.doesNotMatch(job.error, /secret/);
  const failures = (lines) => lines.filter((line) => line.includes("fetch failed")).length;
  assert.deepEqual([failures(logged.warn), failures(logged.error)], [1, 1]);
});

test("wrapped control errors are recognized", async () => {
  const wrap = (cause) => new Error("in a transaction", { cause });
  const errors = [
    [wrap(wrap(new Fatal("no such order"))), "failed", 1],
    [new AggregateError([new Error("other"), wrap(new Fatal("no"))]), "failed", 1],
    [wrap(new Snooze(1)), "succeeded", 0],
  ];
  const [wrapped, thrown] = [operation("wrapped"), new Set()];
  const worker = new Worker({ logger: silent }).on(wrapped, ({ payload }) => {
    if (thrown.size < thrown.add(payload).size) throw errors[payload][0];
  });
  const jobs = await runAll(worker, errors.map((_, i) => wrapped(i)));
  const ends = jobs.map((job) => [job.state, job.failedAttempts]);
  assert.deepEqual(ends, errors.map(([, ...end]) => end));
  assert.match(jobs[0].error, /in a transaction[^]*no such order/);
});

test("a signal that is repeated within a second counts once", async (t) => {
  const worker = new Worker({ addr: server.addr, token: server.keys.worker, logger: silent });
  const stop = t.mock.method(worker, "stop");
  const running = worker.on("signalled", () => {}).run();
  const began = performance.now();
  const clock = t.mock.method(performance, "now");
  const counts = [0, 5, 900, 1100].map((ms) => {
    clock.mock.mockImplementation(() => began + ms);
    process.emit(ms ? "SIGTERM" : "SIGINT");
    return stop.mock.callCount();
  });
  clock.mock.restore();
  await running;
  assert.deepEqual(counts, [1, 1, 1, 2]);
});

test("a payload is converted with one warning, unless a collection would be lost", async (t) => {
  const warn = t.mock.method(process, "emitWarning", () => {}).mock;
  for (const [value, message] of [
    [Buffer.from("pdf"), /Buffer in "files\[0\].body".*base64/],
    [new Float32Array(1), /Float32Array/],
    [NaN, /NaN.*null/],
    [new Date(NaN), /invalid Date/],
    [[undefined], /undefined/],
    [/x/, /RegExp/],
    [Object.assign(new Error("x"), { code: 1 }), /Error/],
    [new URLSearchParams("a=b"), /URLSearchParams/],
    [() => {}, /function/],
  ]) {
    const convert = operation(`convert${warn.callCount()}`);
    const payload = { files: [{ body: value }] };
    convert(payload);
    const { result } = await testing.run((task) => task.payload, convert(payload));
    assert.deepEqual(result, JSON.parse(JSON.stringify(payload)));
    assert.match(warn.calls.at(-1).arguments[0], message);
  }
  const send = operation("send");
  const lossy = [NaN, { toJSON: () => new Map([[1, 2]]) }];
  assert.throws(() => send(lossy), { field: "job.payload", message: /Map/ });
  send({ absent: undefined, at: new Date(), url: new URL(server.addr), row: new (class {})() });
  assert.equal(warn.callCount(), 9);
});

test("a result that changes is logged, because its job's work is done", async () => {
  const [lines, lossy] = [[], operation("lossy")];
  const logger = { warn: (line) => lines.push(line) };
  const worker = new Worker({ logger }).on(lossy, () => ({ mean: NaN }));
  for (const job of await runAll(worker, [lossy(), lossy()])) assert.equal(job.state, "succeeded");
  assert.equal(lines.filter((line) => /result of lossy.*NaN/.test(line)).length, 1);
});

test("errors are read without their debug form", async (t) => {
  const stripping = http.createServer(async (request, response) => {
    const [{ method, headers }, body] = [request, await buffer(request)];
    const answer = await fetch(server.addr + request.url, { method, headers, body });
    const error = await answer.json();
    for (const detail of error.details) delete detail.debug;
    response.writeHead(answer.status).end(JSON.stringify(error));
  });
  const options = { addr: await listen(t, stripping), token: server.keys.acme, retryFor: 0 };
  const expected = { code: "invalid_argument", reason: "BAD_FIELD", field: "job_id" };
  await assert.rejects(new Client(options).job("größe").info(), { ...expected, message: /job/ });
});

test("a call that got no answer keeps its cause", async (t) => {
  const addr = await listen(t, http.createServer((request) => request.destroy()));
  const call = new Client({ addr, token: "t", retryFor: 0 }).submit(operation("lost")());
  await assert.rejects(call, (error) => error.cause.code === "ECONNRESET");
});

/** Returns a proxy that sends every host's connections to one local port. */
async function startProxy(t, port) {
  const seen = [];
  const proxy = http.createServer((request, response) => {
    const { method, headers, url } = request;
    seen.push(`${new URL(url).host} ${headers["proxy-authorization"]}`);
    const forward = { host: "127.0.0.1", port, path: new URL(url).pathname, method, headers };
    const relay = (answer) => answer.pipe(response.writeHead(answer.statusCode));
    request.pipe(http.request(forward, relay).on("error", () => response.destroy()));
  });
  proxy.on("connect", ({ url, headers }, socket) => {
    if (!headers["proxy-authorization"]) return socket.end("HTTP/1.1 407 Who\r\n\r\n");
    seen.push(`${url} ${headers["proxy-authorization"]}`);
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, connect(port, "127.0.0.1"), socket, () => {});
  });
  const anonymous = await listen(t, proxy);
  const credentials = `Basic ${btoa("me:p@ss")}`;
  return { seen, anonymous, credentials, url: anonymous.replace("//", "//me:p%40ss@") };
}

function setEnv(t, name, value) {
  process.env[name] = value;
  t.after(() => delete process.env[name]);
}

const serverPort = Number(new URL(server.addr).port);
const ping = operation("ping");

test("clients and workers tunnel through HTTPS_PROXY", async (t) => {
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -out -";
  const name = "-subj /CN=jobs.invalid -addext subjectAltName=DNS:jobs.invalid";
  const pem = spawnSync("openssl", `${request} ${name}`.split(" ")).stdout?.toString();
  if (!pem) return t.skip("openssl is not installed");
  const terminator = createTlsServer({ key: pem, cert: pem }, (socket) => {
    pipeline(socket, connect(serverPort, "127.0.0.1"), socket, () => {});
  });
  await once(terminator.listen(0, "127.0.0.1"), "listening");
  t.after(() => terminator.close());
  const proxy = await startProxy(t, terminator.address().port);
  setEnv(t, "HTTPS_PROXY", proxy.url);

  const remote = { addr: "https://jobs.invalid", token: server.keys.acme, tls: { ca: pem } };
  const tryOnce = (more) => new Client({ ...remote, retryFor: 0, ...more }).submit(ping());
  await assert.rejects(tryOnce({ tls: {} }), /not trusted/);
  const denied = { message: /proxy.*407/, outcomeUnknown: false };
  await assert.rejects(tryOnce({ proxy: proxy.anonymous }), denied);

  const tunnelled = new Client(remote);
  const job = await tunnelled.submit(ping());
  const worker = new Worker({ ...remote, token: server.keys.worker, logger: silent });
  const running = worker.on(ping, () => "pong").run();
  assert.equal(await job.result(), "pong");
  worker.stop();
  await running;
  tunnelled.close();
  assert.deepEqual([...new Set(proxy.seen)], [`jobs.invalid:443 ${proxy.credentials}`]);
});

test("plain requests go through http_proxy", async (t) => {
  const proxy = await startProxy(t, serverPort);
  setEnv(t, "http_proxy", proxy.url);
  await server.client().submit(operation("direct")());
  const remote = { addr: "http://jobs.invalid:7700", token: server.keys.acme, allowPlain: true };
  await new Client({ ...remote, retryFor: 0 }).submit(operation("proxied")());
  assert.deepEqual(proxy.seen, [`jobs.invalid:7700 ${proxy.credentials}`]);
});
