// What surrounds each handler: tracing, middleware, validation, the log and the failure hooks.

import { AsyncResource } from "node:async_hooks";
import type { Outcome } from "./api";
import type { Attempt } from "./attempt";
import { describe } from "./causes";
import type { Family } from "./fan-out";
import { runningJob } from "./parent";
import { type StandardSchema, validate } from "./schema";
import { Fatal, type FailureHook, type Handler, type Middleware } from "./task";
import { startTimeout } from "./timers";
import type { Tracing } from "./tracing";

/** How long an outcome waits for the failure hooks. */
const HOOKS_TIMEOUT = 5000;

export type Log = Record<"info" | "warn" | "error", (message: string) => void>;

/** What an application has added to a worker. */
export interface Registry {
  handlers: Map<string, { handler: Handler<any, unknown>; schema?: StandardSchema }>;
  middleware: Middleware[];
  hooks: FailureHook[];
}

type Run = (task: Attempt) => unknown;
type Failed = NonNullable<Outcome["failure"]>;

/** A failure that the server has not answered yet. */
interface Unanswered {
  likelyFinal: boolean;
  /** Logs the failure and calls the hooks, in the job's asynchronous context. */
  announce(final: boolean): Promise<void>;
}

/** The log line and the hooks of such a failure wait for the server, which alone decides. */
export function isLikelyFinal(task: Attempt, { fatal, retryAfter }: Failed): boolean {
  return fatal === true || task.atMostOnce || (task.lastAttempt && !retryAfter);
}

/** Returns the handler of an operation, or else that of its longest prefix. */
export function findHandler<H>(handlers: Map<string, H>, operation: string): H | undefined {
  let handler = handlers.get(operation);
  for (let size = operation.length; !handler && size > 0; size--) {
    handler = handlers.get(`${operation.slice(0, size)}*`);
  }
  return handler;
}

export class Runner {
  readonly #handlers = new Map<string, Run>();
  readonly #hooks: FailureHook[];
  /** The operations whose changed results have been logged. */
  readonly #changed = new Set<string>();
  readonly #unanswered = new Map<string, Unanswered>();
  readonly #announcing = new Set<Promise<void>>();
  readonly #keepingSlots = new Set<string>();
  #hasEnded = false;

  constructor(
    registry: Registry,
    readonly log: Log,
    private readonly family: Family,
    private readonly tracing?: Tracing,
  ) {
    this.#hooks = registry.hooks;
    for (const [name, { handler, schema }] of registry.handlers) {
      const inner = schema ? validating(schema, handler) : handler;
      this.#handlers.set(name, registry.middleware.reduceRight<Run>(around, inner));
    }
  }

  /** Never rejects. */
  run(task: Attempt): Promise<Outcome> {
    task.family = this.family;
    const run = () => runningJob.run(task.id, () => this.#run(task));
    return this.tracing ? this.tracing.process(task, run) : run();
  }

  abandon(task: Attempt, error: string): Promise<void> {
    task.abandoned = true;
    return this.#failed(task, new Error(error), { error });
  }

  /** A failure keeps its slot until its hooks have run, which limits how many run at once. */
  get slotsKept(): number {
    return this.#keepingSlots.size;
  }

  freeSlot(key: string): void {
    this.#keepingSlots.delete(key);
  }

  /** Calls the hooks that wait for the server's answer to a failure, or that it surprises. */
  async conclude(key: string, jobFailed: boolean, rejected = false): Promise<void> {
    const failure = this.#unanswered.get(key);
    this.#unanswered.delete(key);
    // The server rejects the outcome of a last attempt that it has timed out itself.
    if (failure && (failure.likelyFinal || (jobFailed && !rejected))) {
      const announced = failure.announce(jobFailed);
      this.#announcing.add(announced);
      await announced;
      this.#announcing.delete(announced);
    }
    this.#keepingSlots.delete(key);
  }

  /** Waits for the last hooks, once no more answers can arrive. */
  async concludeAll(): Promise<void> {
    this.#hasEnded = true;
    for (const key of this.#unanswered.keys()) void this.conclude(key, false);
    await Promise.all(this.#announcing);
  }

  async #run(task: Attempt): Promise<Outcome> {
    const { operation } = task;
    const handler = findHandler(this.#handlers, operation) as Handler<unknown, unknown>;
    const outcome = await task.run(handler);
    if (outcome.failure) {
      if (!task.abandoned) await this.#failed(task, task.error, outcome.failure);
    } else if (task.resultWarning && !this.#changed.has(operation)) {
      this.#changed.add(operation);
      this.log.warn(`the result of ${operation} ${task.resultWarning}`);
    }
    return outcome;
  }

  async #failed(task: Attempt, error: unknown, failure: Failed): Promise<void> {
    const context = new AsyncResource("FairleadFailure");
    const announce = (final: boolean) =>
      context.runInAsyncScope(() => this.#announce(task, error, failure, final));
    const likelyFinal = isLikelyFinal(task, failure);
    this.#unanswered.set(task.leaseKey, { likelyFinal, announce });

    if (!likelyFinal || this.#hasEnded) await announce(false);
    else if (this.#hooks.length > 0 && !task.abandoned) this.#keepingSlots.add(task.leaseKey);
  }

  async #announce(task: Attempt, error: unknown, failure: Failed, final: boolean): Promise<void> {
    const job = `${task.id} (${task.operation}, tenant ${task.tenant})`;
    const failed = `attempt ${task.attempt} of ${job} failed`;
    if (final) this.log.error(`${failed} permanently: ${failure.error}`);
    else this.log.warn(`${failed}: ${failure.error}`);
    if (this.#hooks.length === 0) return;

    const problem = (what: string) => this.log.warn(`a failure hook for ${job} ${what}`);
    const calls = this.#hooks.map(async (hook) => hook({ task, error, final }));
    const ends = calls.map((call) => call.catch((thrown) => problem(`threw ${describe(thrown)}`)));
    await new Promise<void>((resolve) => {
      const late = () => resolve(problem(`takes over ${HOOKS_TIMEOUT} ms`));
      const cancel = startTimeout(late, HOOKS_TIMEOUT);
      void Promise.allSettled(ends).then(cancel).then(resolve);
    });
  }
}

function around(inner: Run, middleware: Middleware): Run {
  return (task) => middleware(task, async () => inner(task));
}

function validating(schema: StandardSchema, handler: Handler<unknown, unknown>): Run {
  return async (task) => {
    const checked = await validate(schema, task.payload);
    if ("error" in checked) throw new Fatal(checked.error.message);
    task.payload = checked.value;
    return handler(task);
  };
}
