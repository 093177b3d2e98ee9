// Helpers for your tests: a real server, and handlers without one.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { Client } from "./client";
import type { DevCredentials } from "./endpoint";
import { clearTimeout, setTimeout } from "./timers";
import type { Worker } from "./worker";

export { run } from "./rehearse";
export type { RunOptions, RunResult } from "./rehearse";
export type { Child, EndedChild, EndedWaits, Wait } from "./supplied-waits";

const START_TIMEOUT = 60_000;
const LOG_LENGTH_MAX = 8 << 10;

/** A running `fairlead dev --ephemeral`. */
export interface Server {
  readonly addr: string;
  /** Secrets by name: application, worker, admin, and each sample tenant. */
  readonly keys: Readonly<Record<string, string>>;
  /** The variables with which your application's own `new Client()` finds this server. */
  readonly env: Readonly<Record<string, string>>;
  /** Returns a client, for "acme" by default. A tenant is created by its first job. */
  client(tenant?: string): Client;
  /** Runs the worker's handlers against this server during `body`, whatever address it has. */
  working<T>(worker: Worker, body: () => Promise<T>): Promise<T>;
  /** Stops the server and removes its data. */
  close(): Promise<void>;
}

export interface ServerOptions {
  /** More arguments for `fairlead dev`, such as `["--policy", "policy.yaml"]`. */
  args?: string[];
  /** The program. By default FAIRLEAD_BINARY, or `fairlead` in the PATH. */
  binary?: string;
}

/** Starts a server on a free port. */
export async function server({ args = [], binary }: ServerOptions = {}): Promise<Server> {
  // The application's own settings are not meant for this server.
  const env = Object.entries(process.env).filter(([name]) => !/^FAIRLEAD_(?!DEV_LIM)/.test(name));
  const program = binary || process.env.FAIRLEAD_BINARY || "fairlead";
  const child = spawn(program, ["dev", "--ephemeral", "-o", "json", ...args], {
    env: Object.fromEntries(env),
  });
  let log = "";
  child.stderr.on("data", (text) => (log = (log + text).slice(-LOG_LENGTH_MAX)));
  child.on("error", ({ message }) => (log = `${message}: check the PATH, or set FAIRLEAD_BINARY`));
  const closed = new Promise((resolve) => child.on("close", resolve));
  const watchdog = setTimeout(() => child.kill("SIGKILL"), START_TIMEOUT);
  const line = await new Promise<string>((resolve, reject) => {
    createInterface(child.stdout).once("line", resolve);
    void closed.then(() => reject(new Error(`fairlead dev did not start:\n${log}`)));
  }).finally(() => clearTimeout(watchdog));

  const { addr, keys: list }: DevCredentials = JSON.parse(line);
  const keys = Object.fromEntries(list.map((key) => [key.name, key.secret]));
  return {
    addr,
    keys,
    env: { FAIRLEAD_ADDR: addr, FAIRLEAD_TOKEN: keys.application },
    client: (tenant = "acme") => new Client({ addr, token: keys.application, tenant }),
    working: (worker, body) =>
      working(worker.redirected(addr, keys.worker, keys.application), body),
    async close() {
      child.kill();
      await closed;
    },
  };
}

async function working<T>(worker: Worker, body: () => Promise<T>): Promise<T> {
  const stop = new AbortController();
  const running = worker.run({ signal: stop.signal });
  try {
    const result = body();
    await Promise.race([running, result]);
    return await result;
  } finally {
    stop.abort();
    worker.stop();
    await running;
  }
}
