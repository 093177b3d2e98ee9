// Runs a handler without a server.

import { type Lease, leaseKey, type Payload } from "./api";
import { Attempt } from "./attempt";
import { badField, checkOptions, inRange, type Names } from "./errors";
import { type JobSpec, type Progress, toMessage } from "./job";
import { Tail } from "./log";
import type { ToSession } from "./messages";
import { decodeChild, decodeWait, supply } from "./supplied-waits";
import type { Child, EndedWaits, Wait } from "./supplied-waits";
import { findHandler, isLikelyFinal, Runner } from "./runner";
import type { Handler } from "./task";
import { startTimeout } from "./timers";
import { decodePayload, decodeResult, encodePayload } from "./wire";
import { Worker } from "./worker";

export interface RunOptions {
  /** "acme" by default. */
  tenant?: string;
  /** 1 by default. All earlier attempts count as failed. */
  attempt?: number;
  lastCheckpoint?: unknown;
  /** Asks the job to yield. */
  shouldYield?: boolean;
  /** Cancels the job. */
  signal?: AbortSignal;
  /** The job's earlier waits by name, with how each ended or with its children. */
  waits?: EndedWaits;
}

const OPTIONS: Names<RunOptions> = {
  tenant: true,
  attempt: true,
  lastCheckpoint: true,
  shouldYield: true,
  signal: true,
  waits: true,
};

/** What a worker would have reported. */
export interface RunResult<R = unknown> {
  /** After "retry", "released" and "waiting" the job would run again. */
  outcome: "succeeded" | "failed" | "retry" | "released" | "waiting";
  /** The result as the submitter would receive it. */
  result: R | undefined;
  /** Why the handler's return value would not be stored, although the job succeeds. */
  resultError: string;
  /** What the handler threw. */
  error: unknown;
  /** The milliseconds that a RetryAfter or Snooze asked for. */
  delay: number | undefined;
  progress: Progress[];
  /** The last checkpoint. */
  checkpoint: unknown;
  resources: Record<string, number>;
  /** The end of what the handler logged, whatever the outcome. */
  log: string;
  /** What the handler waits for, with the outcome "waiting". */
  wait: Wait | undefined;
  /** The jobs that `waitFor` would have submitted. */
  children: Child[];
}

const ATTEMPTS_DEFAULT = 25;
const TIMEOUT_DEFAULT = "3600s";
const LOG_BYTES_DEFAULT = 8 << 10;
const ignore = () => {};

/**
 * Runs one attempt of a job in this process, with a worker's middleware and failure hooks or with a
 * single handler. The payload and the result are encoded and validated as they are in production.
 * A failure in the last attempt is final here, although a server may forgive it.
 */
export async function run<R>(
  target: Worker | Handler<any, unknown>,
  job: JobSpec<R>,
  options: RunOptions = {},
): Promise<RunResult<R>> {
  checkOptions("a test run", options, OPTIONS);
  const { records, supplied } = await supply(options.waits);
  const family = { supplied, collected: [] };
  const lease = { ...(await leaseOf(job, options)), waits: records };
  const { registry } =
    typeof target === "function" ? new Worker().on(job.operation, target) : target;
  if (!findHandler(registry.handlers, lease.operation)) {
    throw badField("operation", `${lease.operation} has no handler: add one with on()`);
  }
  const [key, progress] = [leaseKey(lease), [] as Progress[]];
  let checkpoint: Payload | undefined = lease.checkpoint;
  const log = new Tail(LOG_BYTES_DEFAULT);
  const receive = (message: ToSession) => {
    if (message.type === "logged") log.add(message.line ?? "");
    if (message.type === "progress") progress.push(message.progress);
    if (message.type === "canYield") {
      task.checkpoints?.handle({ type: "yield", key, asked: options.shouldYield ?? false });
    }
    if (message.type !== "checkpoint") return;
    checkpoint = message.state;
    task.checkpoints?.handle({ type: "stored", key, version: message.version });
  };
  const task: Attempt = new Attempt(lease, receive, ignore);
  const cancel = () => task.stop("cancelled");
  const cancelTimeout = startTimeout(() => task.stop("timed_out"), task.timeout);
  if (options.signal?.aborted) cancel();
  options.signal?.addEventListener("abort", cancel);
  const runner = new Runner(registry, { info: ignore, warn: ignore, error: ignore }, family);
  const { success, failure, release, wait, ...rest } = await runner.run(task);
  cancelTimeout();
  options.signal?.removeEventListener("abort", cancel);

  const failed = failure && isLikelyFinal(task, failure) ? "failed" : "retry";
  await runner.conclude(key, failed === "failed");
  const delay = failure?.retryAfter ?? release?.delay;
  return {
    outcome: success ? "succeeded" : release ? "released" : wait ? "waiting" : failed,
    ...decodeResult<R>(success),
    error: task.error,
    delay: delay ? Math.round(1000 * parseFloat(delay)) : undefined,
    progress,
    checkpoint: decodePayload(rest.checkpoint ?? checkpoint),
    resources: { ...rest.resources },
    log: log.fields.log,
    wait: wait && decodeWait(wait),
    children: await Promise.all(family.collected.map(decodeChild)),
  };
}

async function leaseOf(job: JobSpec, options: RunOptions): Promise<Lease> {
  const message = await toMessage(job);
  const attempt = inRange("attempt", options.attempt ?? 1, 1, Infinity);
  return {
    ...message,
    jobId: "job_test",
    token: "",
    tenant: options.tenant ?? "acme",
    class: message.class ?? "CLASS_INTERACTIVE",
    attempt,
    attemptsMax: message.retry?.atMostOnce ? 1 : message.retry?.attemptsMax ?? ATTEMPTS_DEFAULT,
    atMostOnce: message.retry?.atMostOnce,
    attemptsFailed: attempt - 1,
    executionTimeout: message.executionTimeout ?? TIMEOUT_DEFAULT,
    checkpoint: encodePayload("lastCheckpoint", options.lastCheckpoint),
    logBytesMax: LOG_BYTES_DEFAULT,
    labels: { ...message.labels, ...(message.batchId && { "fairlead.batch": message.batchId }) },
  };
}
