import { cpus, hostname } from "node:os";
import { join } from "node:path";
import { Worker as Thread } from "node:worker_threads";
import { Channel, RETRY_FOR_DEFAULT } from "./channel";
import { CONNECTION_OPTIONS, type ConnectionOptions, resolve } from "./endpoint";
import { badField, checkOptions, FairleadError, inRange, type Names, WorkerStuck } from "./errors";
import { parseListen } from "./health";
import type { JobClass, Operation } from "./job";
import { type Settings, TICK, type ToSession, type ToSlots } from "./messages";
import { type Log, type Registry, Runner } from "./runner";
import * as env from "./settings";
import { SIGNAL_ECHO } from "./signals";
import { Slots } from "./slots";
import type { FailureHook, Handler, Middleware } from "./task";
import { Tickets } from "./tickets";
import { clearInterval, performance, setInterval, setTimeout } from "./timers";
import { findTracing } from "./tracing";
import { encodeDuration, encodeEnum } from "./wire";

/** The source of session.js with its imports. Only the build for bundlers defines it. */
declare const SESSION_PROGRAM: string | undefined;

const SLOTS_MAX = 1000;
/** With fewer, the cell has no slot to keep for short jobs while long ones run. */
const SLOTS_DEFAULT_MIN = 4;
const NAME_BYTES_MAX = 128;
const GROUPS_MAX = 64;
const HOUR = 3_600_000;
const OPERATIONS_LOGGED_MAX = 20;

/**
 * Durations are milliseconds. An option that is not given comes from the same variable as in
 * `fairlead worker`, such as FAIRLEAD_WORKER_DRAIN_TIMEOUT=2m.
 */
export interface WorkerOptions extends ConnectionOptions {
  /**
   * How many jobs run at once. By default FAIRLEAD_WORKER_SLOTS, or one for each processor and at
   * least 4.
   */
  slots?: number;
  /**
   * How many more it holds, so that a free slot does not wait for the network. By default 2, and
   * more of very short jobs. A number without `prefetchTime` is fixed.
   */
  prefetch?: number;
  /**
   * Hold as many as it starts in this time, from `prefetch` up to 256. Give 1 to 1000, or 0 for a
   * fixed prefetch; 4 by default.
   */
  prefetchTime?: number;
  /** For people; the host's name by default. */
  name?: string;
  /**
   * Pins the worker to one cell; FAIRLEAD_WORKER_CELL by default. Without `cell` and `group`, it
   * normally serves all cells.
   */
  cell?: string;
  /**
   * Lets it serve cells that have these labels, such as `{ residency: "eu" }`. By default
   * FAIRLEAD_WORKER_LABEL, a comma-separated list of key=value.
   */
  labels?: Record<string, string>;
  /** Its worker group, in a cell that deals groups to tenants. */
  group?: number;
  /** The classes it serves; both by default. */
  classes?: JobClass[];
  /** How long after its last sign of life its jobs go to other workers; 30,000 by default. */
  leaseDuration?: number;
  /** How long running jobs may go on after a request to stop; 30,000 by default. */
  drainTimeout?: number;
  /** How long handlers then have to return; 10,000 by default. */
  stopGrace?: number;
  /**
   * How long a handler has to return after its timeout; 10,000 by default. Its attempt then fails,
   * and its slot is out of service until it returns. A handler that ignores its cancellation for
   * this long is logged as stuck, but does not end the worker.
   */
  timeoutGrace?: number;
  /**
   * Stop handlers whose leases could not be extended, for work that must not overlap. By default
   * they go on while the server is out of reach.
   */
  stopAtLeaseEnd?: boolean;
  /**
   * Serves /-/health and /-/ready at an address such as ":8081". By default
   * FAIRLEAD_WORKER_HEALTH_LISTEN, or "off".
   */
  healthListen?: string | number;
  /**
   * Receives the start message (`info`), warnings, and permanent failures of jobs (`error`, or else
   * `warn`). By default all go to standard error.
   */
  logger?: {
    warn(message: string): void;
    info?(message: string): void;
    error?(message: string): void;
  };
}

const OPTIONS: Names<WorkerOptions> = {
  ...CONNECTION_OPTIONS,
  slots: true,
  prefetch: true,
  prefetchTime: true,
  name: true,
  cell: true,
  labels: true,
  group: true,
  classes: true,
  leaseDuration: true,
  drainTimeout: true,
  stopGrace: true,
  timeoutGrace: true,
  stopAtLeaseEnd: true,
  healthListen: true,
  logger: true,
};

/** Leases jobs and runs their handlers. */
export class Worker {
  readonly #options: WorkerOptions;
  readonly #settings: Omit<Settings, "endpoint" | "tickets" | "handlesSignals">;
  /** @internal */
  registry: Registry = { handlers: new Map(), middleware: [], hooks: [] };
  #stop?: () => void;
  /** The options with which waits submit and read children. */
  #childOptions: ConnectionOptions;

  /** The worker looks for its server when it starts, in the same way as a `Client`. */
  constructor(options: WorkerOptions = {}) {
    checkOptions("a worker", options, OPTIONS);
    const {
      slots = env.count("FAIRLEAD_WORKER_SLOTS", SLOTS_MAX) || defaultSlots(),
      prefetch = env.count("FAIRLEAD_WORKER_PREFETCH", SLOTS_MAX),
      prefetchTime = env.duration("FAIRLEAD_WORKER_PREFETCH_TIME", 0, 1000) ??
        (prefetch === undefined ? 4 : 0),
      leaseDuration = env.duration("FAIRLEAD_WORKER_LEASE", 5000, HOUR) ?? 30_000,
      drainTimeout = env.duration("FAIRLEAD_WORKER_DRAIN_TIMEOUT", 0, 24 * HOUR),
      stopAtLeaseEnd = env.flag("FAIRLEAD_WORKER_STOP_AT_LEASE_END"),
      classes = env.list("FAIRLEAD_WORKER_CLASS"),
    } = options;
    if (options.classes?.length === 0) {
      throw badField("classes", "is empty: give at least one, or leave it out for both");
    }
    this.#options = this.#childOptions = options;
    this.#settings = {
      cell: options.cell ?? env.text("FAIRLEAD_WORKER_CELL"),
      labels: options.labels
        ? Object.entries(options.labels).map(([key, value]) => `${key}=${value}`)
        : env.list("FAIRLEAD_WORKER_LABEL") ?? [],
      prefetchTime: prefetchTime === 0 ? 0 : inRange("prefetchTime", prefetchTime, 1, 1000),
      leaseDuration: inRange("leaseDuration", leaseDuration, 5000, HOUR),
      drainTimeout: inRange("drainTimeout", drainTimeout ?? 30_000, 0, 24 * HOUR),
      stopGrace: inRange("stopGrace", options.stopGrace ?? 10_000, 0, HOUR),
      timeoutGrace: inRange("timeoutGrace", options.timeoutGrace ?? 10_000, 0, HOUR),
      stopAtLeaseEnd: stopAtLeaseEnd ?? false,
      health: parseListen(options.healthListen ?? env.text("FAIRLEAD_WORKER_HEALTH_LISTEN")),
      offer: {
        worker: options.name ?? env.text("FAIRLEAD_WORKER_NAME") ?? defaultName(),
        slots: inRange("slots", slots, 1, SLOTS_MAX),
        prefetch: inRange("prefetch", prefetch ?? 2, 0, SLOTS_MAX),
        group: options.group ?? env.count("FAIRLEAD_WORKER_GROUP", GROUPS_MAX),
        classes: classes?.map((name) => encodeEnum("CLASS_", name)),
        leaseDuration: encodeDuration("leaseDuration", leaseDuration),
      },
    };
  }

  /**
   * Sets the handler of an operation. A name that ends in `*`, such as `mail.*`, stands for all
   * operations with that prefix. A job goes to the handler of its own operation, or else to that of
   * the longest prefix.
   */
  on<P = any, R = any, Returned extends R = R, Valid = P>(
    operation: Operation<P, R, Valid> | string,
    handler: Handler<Valid, Returned>,
  ): this {
    const { name, schema } =
      typeof operation === "string" ? { name: operation, schema: undefined } : operation;
    const { handlers } = this.#registryFor("on(operation, handler)", handler);
    if (handlers.has(name)) throw badField("operation", `${name} already has a handler`);
    handlers.set(name, { handler, schema });
    return this;
  }

  /** Adds middleware around every handler. The first one added is the outermost. */
  use(middleware: Middleware): this {
    this.#registryFor("use((task, next) => ...)", middleware).middleware.push(middleware);
    return this;
  }

  /**
   * Adds a function that is called after each failed attempt. The worker waits for it for up to 5
   * seconds, and only logs its errors. It is not called for a job that expires or crashes a worker.
   */
  onFailure(hook: FailureHook): this {
    this.#registryFor("onFailure((failure) => ...)", hook).hooks.push(hook);
    return this;
  }

  #registryFor(usage: string, added: unknown): Registry {
    if (typeof added !== "function") throw new TypeError(`call ${usage}`);
    if (this.#stop) throw new Error("the worker is running: add handlers before it starts");
    return this.registry;
  }

  /**
   * Works until `stop` is called. Ctrl-C and SIGTERM call it, unless you pass a signal of your own.
   * Rejects with a FairleadError if the server refuses this worker for good, and with WorkerStuck
   * if half of the slots are stuck past their timeouts. If such a handler blocks the event loop,
   * the worker kills the process instead. It also does so if the loop is still blocked at the end
   * of a signal's drain.
   */
  async run({ signal }: { signal?: AbortSignal } = {}): Promise<void> {
    if (this.#stop) throw new Error("the worker is already running");
    if (this.registry.handlers.size === 0) {
      throw new Error("the worker has no handler: add one with on()");
    }
    if (signal?.aborted) return;
    const stop = () => this.stop();
    signal?.addEventListener("abort", stop);
    const stopListening = signal ? undefined : onStopSignal(stop);
    try {
      await this.#work(!signal);
    } finally {
      this.#stop = undefined;
      signal?.removeEventListener("abort", stop);
      stopListening?.();
    }
  }

  /** Takes no new job and lets running ones end. A second call stops those too. */
  stop(): void {
    this.#stop?.();
  }

  /** @internal Returns a worker with the same handlers for another server. */
  redirected(addr: string, token: string, childToken: string): Worker {
    const copy = new Worker({ ...this.#options, addr, token, cell: "" });
    copy.registry = this.registry;
    copy.#childOptions = { ...this.#options, addr, token: childToken };
    return copy;
  }

  async #work(handlesSignals: boolean): Promise<void> {
    const operations = [...this.registry.handlers.keys()];
    const offer = { ...this.#settings.offer, operations };
    const endpoint = resolve("worker", this.#options);
    const log = logTo(this.#options.logger);
    const tracing = findTracing(this.#options.openTelemetry);

    // The key is the worker's own, except under `fairlead dev`, whose worker key cannot submit.
    let channel: Channel | undefined;
    const childEndpoint = () => resolve("application", this.#childOptions);
    const connect = () => (channel ??= new Channel(childEndpoint(), RETRY_FOR_DEFAULT, tracing));
    const runner = new Runner(this.registry, log, { connect }, tracing);

    const tickets = new Tickets();
    const settings = { ...this.#settings, offer, endpoint, handlesSignals };
    const thread = startSession({ ...settings, tickets: tickets.buffer });
    const send = (message: ToSession) => thread.postMessage(JSON.stringify(message));
    const hidden = operations.length - OPERATIONS_LOGGED_MAX;
    const names = operations.slice(0, OPERATIONS_LOGGED_MAX).join(",");
    const offered = hidden > 0 ? `${names} and ${hidden} more` : names;
    log.info(`worker started: operations ${offered}, ${offer.slots} slots, server ${endpoint.url}`);
    const slots = new Slots(offer.slots, runner, tickets, send);
    const clock = setInterval(() => {
      tickets.beat();
      slots.stopLate(performance.now());
    }, TICK);
    this.#stop = () => {
      send({ type: "stop" });
      slots.drain();
    };
    try {
      await relay(thread, slots, log);
    } finally {
      clearInterval(clock);
      slots.drain("shutdown");
      await thread.terminate();
      await runner.concludeAll();
      channel?.close();
    }
  }
}

const defaultSlots = () => Math.max(SLOTS_DEFAULT_MIN, cpus().length);

/** Windows and macOS allow host names that the server would reject. */
function defaultName(): string {
  const name = hostname().replace(/[^\w.:@-]/gu, "-");
  return name.replace(/^[_.:@-]+/, "").slice(0, NAME_BYTES_MAX) || "worker";
}

function startSession(workerData: Settings): Thread {
  // The application's loaders and flags, such as --input-type, are not meant for this thread.
  const options = { workerData, execArgv: [] };
  return typeof SESSION_PROGRAM === "string"
    ? new Thread(SESSION_PROGRAM, { ...options, eval: true })
    : new Thread(join(__dirname, "session.js"), options);
}

/** Calls stop at each SIGINT or SIGTERM that is not an echo. The result stops listening. */
function onStopSignal(stop: () => void): () => void {
  let [last, listening] = [-Infinity, true];
  const echoLeft = () => last + SIGNAL_ECHO - performance.now();
  const receive = () => {
    if (!listening || echoLeft() > 0) return;
    last = performance.now();
    stop();
  };
  const remove = () => process.off("SIGINT", receive).off("SIGTERM", receive);
  process.on("SIGINT", receive).on("SIGTERM", receive);
  return () => {
    listening = false;
    // Without a listener, a late echo would kill the application during its own cleanup.
    if (echoLeft() > 0) setTimeout(remove, echoLeft()).unref();
    else remove();
  };
}

function logTo(logger?: WorkerOptions["logger"]): Log {
  const at = (level: keyof Log) => (message: string) => {
    const line = `fairlead: ${message}`;
    try {
      if (!logger) console[level === "error" ? "error" : "warn"](line);
      else if (logger[level]) logger[level]?.(line);
      else if (level === "error") logger.warn(line);
    } catch {
      console.error(line); // a logger that throws must not lose a job's outcome
    }
  };
  return { info: at("info"), warn: at("warn"), error: at("error") };
}

/** Passes the session's messages on until it ends. */
function relay(thread: Thread, slots: Slots, log: Log): Promise<void> {
  return new Promise((resolve, reject) => {
    thread.on("error", reject).on("message", (text) => {
      const message: ToSlots = JSON.parse(text);
      switch (message.type) {
        case "add":
          return slots.add(message.leases);
        case "confirmed":
          return slots.confirm(message.keys);
        case "recall":
          return slots.recall(message.keys, message.reason);
        case "yield":
        case "stored":
          return slots.attempt(message.key)?.checkpoints?.handle(message);
        case "stuck":
          return slots.abandon(message.key, message.error);
        case "stalled":
          return slots.freeUnanswered(message.keys);
        case "answered":
          return slots.conclude(message.key, message.jobFailed, message.rejected);
        case "log":
          return log[message.level](message.message);
        case "end": {
          const { refusal, stuck } = message;
          if (refusal) reject(new FairleadError(refusal.code, refusal.message, refusal));
          else if (stuck) reject(new WorkerStuck(stuck));
          else resolve();
        }
      }
    });
  });
}
