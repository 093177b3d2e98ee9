// An operation's defaults, on the table of cases that the Python SDK runs too.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { FairleadError, operation } from "../dist/index.js";

const file = new URL("../../../e2e/sdk/testdata/defaults.json", import.meta.url);
const table = JSON.parse(readFileSync(file, "utf8"));

// Drops what the server does not tell apart: zero values, and a duration's trailing zeros.
function canonical(name, value) {
  if (name === "operation" || name === "payload") return undefined;
  if (!value || (typeof value === "object" && Object.keys(value).length === 0)) return undefined;
  return typeof value === "string" ? value.replace(/\.0+s$/, "s") : value;
}

function message(defaults, options) {
  const job = operation("op", defaults)(null, options);
  return JSON.parse(`{${job.fields}}`, canonical) ?? {};
}

test("an option as a default, for a job and as both", () => {
  for (const row of table.defaults) {
    assert.deepEqual(message(row.default), row.asDefault);
    assert.deepEqual(message({}, row.job), row.asJob);
    assert.deepEqual(message(row.default, row.job), row.asBoth);
  }
});

test("an option of one job is no default", () => {
  for (const row of table.perJob) {
    assert.deepEqual(message({}, row.job), row.asJob);
    assert.throws(() => message(row.job), FairleadError);
  }
});
