// What differs on macOS and Windows.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import os from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { Client, operation, testing, Worker } from "../dist/index.js";

const server = await testing.server();
after(() => server.close());

for (const host of ["BÜRO-PC", "Ann’s MacBook", "电脑"]) {
  test(`a worker runs on the host ${host}`, async (t) => {
    t.mock.method(os, "hostname", () => host);
    const worker = new Worker({ logger: { warn() {} } }).on("answer", () => 42);
    const job = await server.client().submit(operation("answer")(null));
    assert.equal(await server.working(worker, () => job.result()), 42);
  });
}

test("an API key may be in a file that PowerShell wrote", async (t) => {
  const directory = mkdtempSync(join(os.tmpdir(), "fairlead"));
  t.after(() => rmSync(directory, { recursive: true }));
  delete process.env.FAIRLEAD_TOKEN;
  process.env.FAIRLEAD_TOKEN_FILE = join(directory, "token");

  const encode = (encoding) => Buffer.from(`\ufeff${server.keys.application}\r\n`, encoding);
  for (const content of [encode("utf8"), encode("utf16le"), encode("utf16le").swap16()]) {
    writeFileSync(process.env.FAIRLEAD_TOKEN_FILE, content);
    const client = new Client({ addr: server.addr, tenant: "acme" });
    assert.ok((await client.submit(operation("idle")(null))).id);
  }
});
