// Shares requests among concurrent submissions: each tenant has one SubmitBatch in flight.
// A submission with ordered jobs, such as those of a sequence, joins the queue only when the
// earlier submissions with the same order keys have ended, after all their retries.

import { randomUUID } from "node:crypto";
import { BATCH_BYTES_MAX, BATCH_ITEMS_MAX, type SubmitResult } from "./api";
import { badField, failedCall, FairleadError, fromRejection, withOutcome } from "./errors";
import { checkedSpec, type JobSpec } from "./job";
import { parentOf } from "./parent";
import { backoff, type Budget, provesAbsence, resendSize, rest, worthRetrying } from "./retry";
import { nextTick, nextTurn, performance, setTimeout, sleep } from "./timers";
import { foreign, type Transport } from "./transport";

export type Result = SubmitResult | FairleadError;

export interface Caller {
  signal?: AbortSignal;
  /** For the jobs that have none. */
  traceparent?: string;
  /** A job that a limit rejects is not sent again, because its caller must give up a slot. */
  stopsAtLimit?: boolean;
}

/** A job's JSON text, its order key, and when the application asked to submit it. */
interface Outgoing {
  text: string;
  order?: string;
  began: number;
}

interface Pending extends Outgoing {
  index: number;
  /** An earlier try may have created the job. */
  unknown: boolean;
  /**
   * Its deadline while it may still exist. Progress does not extend it, because the server forgets
   * a generated idempotency key.
   */
  inDoubtUntil?: number;
  lastError?: FairleadError;
}

/** Shared by the parts of one call, which compete for the same limits. */
interface CallProgress {
  acceptedAt: number;
}

export const EARLIER_JOB_REJECTED = "EARLIER_JOB_REJECTED";

function afterRejection(): FairleadError {
  const message = "an earlier job of the same sequence or unique key was not accepted";
  const reason = EARLIER_JOB_REJECTED;
  return new FairleadError("aborted", `${message}: submit it first`, { reason });
}

/** Jobs of one caller that fit into one request. */
class Submission {
  readonly results: Result[] = [];
  readonly done: Promise<void>;
  pending: Pending[];
  /** The order keys of its jobs. */
  readonly orders = new Set<string>();
  until = 0;
  failures = 0;
  /** An error that outlasted the time for retries. */
  gaveUp?: FairleadError;
  readonly signal?: AbortSignal;
  /** The verdicts of asynchronous schemas on the payloads, if there are any. */
  readonly invalid?: Promise<(FairleadError | undefined)[]>;
  readonly #stopsAtLimit: boolean;
  #resendSize = Infinity;
  #resolve!: () => void;
  /** The order keys of the jobs that it did not send. Its earlier jobs are still sent. */
  readonly #broken = new Set<string>();

  /** `failed` has the order keys of the call's jobs that were not accepted. */
  constructor(
    specs: JobSpec[],
    readonly size: number,
    { signal, traceparent, stopsAtLimit = false }: Caller,
    private readonly failed: Set<string>,
    readonly progress: CallProgress,
  ) {
    const prefix = randomUUID();
    const began = performance.now();
    const trace = traceparent ? `,"traceparent":${JSON.stringify(traceparent)}` : "";
    this.signal = signal;
    this.#stopsAtLimit = stopsAtLimit;
    this.pending = specs.map((spec, index) => {
      const { key, fields, order, traceparent: own } = spec;
      const parentId = parentOf(spec);
      const parent = parentId ? `,"parentJobId":"${parentId}"` : "";
      const retryKey = key ? "" : `,"idempotencyKey":"${prefix}${index}","retryKey":true`;
      const text = `{${fields}${retryKey}${parent}${own === undefined ? trace : ""}}`;
      if (order) this.orders.add(order);
      return { index, text, order, began, unknown: false };
    });
    this.done = new Promise((resolve) => (this.#resolve = resolve));
    if (specs.some((spec) => spec.invalid)) {
      this.invalid = Promise.all(specs.map((spec) => spec.invalid));
    }
  }

  /** Fails the invalid jobs, and those that would overtake a job of the call that has failed. */
  dropUnsendable(invalid: (FairleadError | undefined)[] = []): void {
    this.pending = this.pending.filter(({ index, order }) => {
      const behind = order && (this.failed.has(order) || this.#broken.has(order));
      const error = invalid[index] ?? (behind ? afterRejection() : undefined);
      if (error) this.results[index] = error;
      if (error && order) this.#broken.add(order);
      return !error;
    });
    if (this.pending.length === 0) this.#finish();
  }

  #finish(): void {
    for (const order of this.#broken) this.failed.add(order);
    this.#resolve();
  }

  /** Sends nothing more, because the caller has given up. */
  abandon(): void {
    for (const { index } of this.pending.splice(0)) {
      this.results[index] = new FairleadError("aborted", "the caller gave up");
    }
    this.#finish();
  }

  /** The pending jobs that the next request carries. */
  get outgoing(): Pending[] {
    const { pending } = this;
    const all = pending.length <= this.#resendSize || pending.some((job) => job.inDoubtUntil);
    return all ? pending : pending.slice(0, this.#resendSize);
  }

  /** Counts the time for retries from the call's last accepted job. */
  renew(retryFor: number): void {
    this.until = Math.max(this.until, this.progress.acceptedAt + retryFor);
  }

  /** Takes a result for each outgoing job. Returns the wait asked for, if any is retried. */
  record(now: number, resultOf: (position: number) => Result): number | undefined {
    const sent = this.outgoing;
    const retried: FairleadError[] = [];
    const retriedOrders = new Set<string>();
    let accepted = 0;
    sent.forEach((job, position) => {
      const result = resultOf(position);
      if (!(result instanceof FairleadError)) {
        accepted++;
        this.results[job.index] = result;
      } else if (this.#shouldRetry(now, job, result, retriedOrders)) {
        retried.push(result);
      } else {
        this.#giveUp(now, job, result);
      }
    });

    for (const job of this.pending.slice(sent.length)) {
      const last = job.lastError!; // the first request carried every job
      if (now >= this.until) {
        this.#giveUp(now, job, last);
      } else if (job.order && this.failed.has(job.order)) {
        this.#giveUp(now, job, last.reason === EARLIER_JOB_REJECTED ? last : afterRejection());
      }
    }

    this.pending = this.pending.filter(({ index }) => !this.results[index]);
    if (this.pending.length === 0) this.#finish();

    const limit = retried.find((error) => error.limit)?.limit ?? "";
    this.#resendSize = resendSize(sent.length, accepted, limit);
    return retried.length > 0 ? Math.max(...retried.map((error) => error.retryAfter)) : undefined;
  }

  #shouldRetry(now: number, job: Pending, error: FairleadError, orders: Set<string>): boolean {
    job.lastError = error;
    if (error.outcomeUnknown) {
      job.unknown = true;
      job.inDoubtUntil ??= this.until;
    } else if (provesAbsence(error)) {
      job.inDoubtUntil = undefined;
    }

    if (this.#stopsAtLimit && error.limit) {
      this.gaveUp = error;
      return false;
    }

    const worth = worthRetrying(error, Math.min(this.until, job.inDoubtUntil ?? Infinity) - now);
    if (!job.order) return worth;

    // It is sent again or given up together with the earlier job of its key.
    const again = !this.failed.has(job.order) && (worth || orders.has(job.order));
    if (again) orders.add(job.order);
    return again;
  }

  #giveUp(now: number, job: Pending, error: FairleadError): void {
    this.results[job.index] = withOutcome(error, job.unknown);
    if (job.order) this.failed.add(job.order);
    if (error.transient && now >= this.until) this.gaveUp = error;
  }
}

function* split(specs: Iterable<JobSpec>, caller: Caller): Generator<Submission> {
  if (typeof specs?.[Symbol.iterator] !== "function") {
    throw new TypeError("give an array or generator of jobs; collect asynchronous ones first");
  }
  let part: JobSpec[] = [];
  let size = 0;
  const failed = new Set<string>();
  const progress = { acceptedAt: -Infinity };
  for (const spec of specs) {
    // A code unit has at most 3 bytes, and the server takes requests of 4 times the bound.
    const { length } = checkedSpec(spec).fields;
    if (part.length === BATCH_ITEMS_MAX || (size > 0 && size + length > BATCH_BYTES_MAX)) {
      yield new Submission(part, size, caller, failed, progress);
      [part, size] = [[], 0];
    }
    part.push(spec);
    size += length;
  }
  if (size > 0) yield new Submission(part, size, caller, failed, progress);
}

/** Requests that a batch prepares ahead, so that the server does not wait for the encoding. */
const LOOKAHEAD = 2;
/** No server takes a job whose encoding is larger. Sending it would hold up other tenants. */
const JOB_BYTES_MAX = 4 << 20;

export class Submitter {
  /** A tenant has a queue only while it has jobs to send. */
  readonly #queues = new Map<string, Submission[]>();
  /** The last submission in line for each tenant and order key. */
  readonly #last = new Map<string, Submission>();

  constructor(
    private readonly transport: Transport,
    private readonly budget: Budget,
    private readonly retryFor: number,
  ) {}

  /** Resolves with a result for each job. After an abort the results mean nothing. */
  async submit(tenant: string, specs: Iterable<JobSpec>, caller: Caller): Promise<Result[]> {
    const parts: Submission[] = [];
    let gaveUp: FairleadError | undefined;
    // Ordered jobs take their turns before the first await, or a later call could overtake.
    let eager = Array.isArray(specs) && specs.some((spec) => spec?.order);
    for (const part of split(specs, caller)) {
      eager ||= part.orders.size > 0;
      if (part.invalid && !eager) part.dropUnsendable(await part.invalid);
      if (caller.signal?.aborted) break;
      if (gaveUp) {
        // Or each further part would wait as long again.
        const unsent = withOutcome(gaveUp, false);
        part.record(performance.now(), () => unsent);
      } else if (eager) {
        void this.#takeTurn(tenant, part);
      } else {
        this.#start(tenant, part);
      }
      if (parts.push(part) > LOOKAHEAD && !eager) {
        const oldest = parts[parts.length - 1 - LOOKAHEAD];
        await oldest.done;
        await nextTurn(); // lets the next request leave first
        gaveUp ??= oldest.gaveUp;
      }
    }
    const results: Result[] = [];
    for (const part of parts) {
      await part.done;
      results.push(...part.results);
    }
    return results;
  }

  async #takeTurn(tenant: string, part: Submission): Promise<void> {
    const lines = [...part.orders].map((order) => JSON.stringify(tenant) + order);
    const earlier = new Set(lines.map((line) => this.#last.get(line)));
    for (const line of lines) this.#last.set(line, part);
    part.until = performance.now() + this.retryFor;
    let gaveUp: FairleadError | undefined;
    for (const other of earlier) {
      await other?.done;
      gaveUp ??= other?.gaveUp;
    }
    earlier.clear();
    part.dropUnsendable(await part.invalid);
    if (gaveUp && performance.now() >= part.until) {
      // Otherwise each call in the line would wait for the server as long again.
      const unsent = withOutcome(gaveUp, false);
      part.record(performance.now(), () => unsent);
    } else {
      this.#start(tenant, part);
    }
    await part.done;
    for (const line of lines) if (this.#last.get(line) === part) this.#last.delete(line);
  }

  #start(tenant: string, part: Submission): void {
    part.until = performance.now() + this.retryFor;
    this.budget.earn();
    this.#enqueue(tenant, part);
  }

  #enqueue(tenant: string, submission: Submission): void {
    if (this.#queues.get(tenant)?.push(submission)) return;
    const queue = [submission];
    this.#queues.set(tenant, queue);
    nextTick(() => this.#drain(tenant, queue));
  }

  async #drain(tenant: string, queue: Submission[]): Promise<void> {
    let failures = 0;
    for (let batch = take(queue); batch.length > 0; batch = take(queue)) {
      const jobs = batch.flatMap((submission) => submission.outgoing);
      try {
        const results = await this.#send(tenant, jobs);
        this.#distribute(tenant, batch, results);
        if (batch.some((submission) => submission.pending.length > 0)) {
          await sleep(rest(results.filter((r): r is FairleadError => r instanceof FairleadError)));
        }
        failures = 0;
      } catch (error) {
        const failure = error instanceof FairleadError ? error : foreign(String(error));
        await sleep(this.#requeue(queue, batch, ++failures, failure));
      }
    }
    this.#queues.delete(tenant);
  }

  async #send(tenant: string, jobs: Outgoing[]): Promise<Result[]> {
    if (jobs.length === 1 && jobs[0].text.length > JOB_BYTES_MAX) {
      return [badField("job", "is above 1 MiB: pass a reference to the data")];
    }
    const body = `{"jobs":[${jobs.map((job) => job.text).join()}]}`;
    try {
      const options = { tenant, jobs };
      const { results } = await this.transport.post("JobService/SubmitBatch", body, options);
      if (results?.length !== jobs.length) throw foreign("results are missing");
      return results.map((result) => (result.rejection ? fromRejection(result.rejection) : result));
    } catch (thrown) {
      const error = failedCall(thrown);
      if (error.code !== "invalid_argument" || error.field === "Fairlead-Tenant") throw error;
      return jobs.length === 1 ? [error] : this.#bisect(tenant, jobs);
    }
  }

  /** A job that the server cannot decode spoils its whole request, until it is sent alone. */
  async #bisect(tenant: string, jobs: Outgoing[]): Promise<Result[]> {
    const send = async (half: Outgoing[]): Promise<Result[]> => {
      if (half.length === 0) return [];
      return this.#send(tenant, half).catch((error) => half.map(() => failedCall(error)));
    };
    const middle = jobs.length >> 1;
    const first = await send(jobs.slice(0, middle));
    const failed = new Set(first.map((r, i) => (r instanceof FairleadError ? jobs[i].order : "")));
    const behind = ({ order }: Outgoing) => order !== undefined && failed.has(order);
    const later = jobs.slice(middle);
    const second = await send(later.filter((job) => !behind(job)));
    let next = 0;
    return [...first, ...later.map((job) => (behind(job) ? afterRejection() : second[next++]))];
  }

  #distribute(tenant: string, batch: Submission[], results: Result[]): void {
    const now = performance.now();
    let next = 0;
    for (const submission of batch) {
      const own = results.slice(next, (next += submission.outgoing.length));
      if (own.some((result) => !(result instanceof FairleadError))) {
        submission.progress.acceptedAt = now;
        submission.failures = 0;
      }
      submission.renew(this.retryFor);

      const wait = submission.record(now, (position) => own[position]);
      if (wait === undefined) {
        if (submission.pending.length > 0) this.#enqueue(tenant, submission);
        continue;
      }
      // They wait outside the queue, so that other jobs pass.
      const delay = Math.min(backoff(++submission.failures, wait), submission.until - now);
      setTimeout(() => this.#enqueue(tenant, submission), delay);
    }
  }

  /** Handles the failure of a whole request, and returns how long to pause. */
  #requeue(queue: Submission[], batch: Submission[], failures: number, error: FairleadError) {
    const now = performance.now();
    for (const submission of [...batch, ...queue]) submission.renew(this.retryFor);

    const delay = this.budget.delay(now, Math.max(...batch.map((s) => s.until)), failures, error);
    for (const submission of batch) {
      if (delay === undefined) submission.until = now;
      submission.record(now, () => error);
    }
    // Time has passed for those behind it, too.
    const unsent = withOutcome(error, false);
    for (const submission of queue) {
      if (error.transient && submission.until <= now) submission.record(now, () => unsent);
    }
    queue.unshift(...batch);
    return delay ?? 0;
  }
}

function take(queue: Submission[]): Submission[] {
  const batch: Submission[] = [];
  let [taken, jobs, size] = [0, 0, 0];
  for (; taken < queue.length; taken++) {
    const submission = queue[taken];
    if (submission.signal?.aborted) submission.abandon();
    if (submission.pending.length === 0) continue;
    jobs += submission.outgoing.length;
    size += submission.size;
    if (batch.length > 0 && (jobs > BATCH_ITEMS_MAX || size > BATCH_BYTES_MAX)) break;
    batch.push(submission);
  }
  queue.splice(0, taken);
  return batch;
}
