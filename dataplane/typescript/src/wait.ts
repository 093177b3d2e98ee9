// Shares long polls among callers, so that thousands of waits need few connections.

import type { Batch, Job } from "./api";
import { failedCall, FairleadError, fromRejection, withOutcome } from "./errors";
import { backoff, PollLength, TRY_TIMEOUT, worthRetrying } from "./retry";
import { clearInterval, performance, setInterval, setTimeout, sleep } from "./timers";
import type { Transport, TryOptions } from "./transport";
import { encodeDuration } from "./wire";

const IDS_MAX = 1000;
/** A wait outlasts restarts and elections, and fails when the server stays away this long. */
const SILENCE_MAX = 300_000;
/** Polls count against the tenant's request rate. */
const POLL_PAUSE = 20;
/** New waits gather for this long per open poll, which keeps the number of polls small. */
const GATHER_PER_POLL = 2;
/** How often a poll checks that somebody still waits for it. It keeps the process alive. */
const ABANDON_CHECK = 250;

interface Wait {
  id: string;
  signal?: AbortSignal;
  resolve(job: Job): void;
  reject(error: unknown): void;
}

type Ended = Map<string, Job | FairleadError>;
/** Makes one long poll, which the server answers within `timeout`. */
type Ask<T> = (timeout: string, options: TryOptions) => Promise<T>;

export class Waiter {
  readonly #length = new PollLength();
  readonly #gathering = new Map<string, Wait[]>();
  readonly #polls = new Map<string, number>();

  constructor(private readonly transport: Transport) {}

  /** Resolves when the job has ended. After an abort it may never settle. */
  wait(tenant: string, id: string, signal?: AbortSignal): Promise<Job> {
    return new Promise((resolve, reject) => this.#add(tenant, { id, signal, resolve, reject }));
  }

  /** Resolves when the batch is done. */
  async waitBatch(tenant: string, batchId: string, signal?: AbortSignal): Promise<Batch> {
    const ask = (timeout: string, options: TryOptions) =>
      this.transport.post("BatchService/WaitBatch", JSON.stringify({ batchId, timeout }), options);
    for (;;) {
      const { batch, done } = await this.#poll(tenant, signal, ask);
      if (done) return batch;
      await sleep(POLL_PAUSE, undefined, { signal });
    }
  }

  #add(tenant: string, wait: Wait): void {
    if (wait.signal?.aborted || this.#gathering.get(tenant)?.push(wait)) return;
    const waits = [wait];
    this.#gathering.set(tenant, waits);
    setTimeout(() => {
      this.#gathering.delete(tenant);
      while (waits.length > 0) void this.#serve(tenant, waits.splice(0, IDS_MAX));
    }, GATHER_PER_POLL * (this.#polls.get(tenant) ?? 0));
  }

  async #serve(tenant: string, waits: Wait[]): Promise<void> {
    const poll = new AbortController();
    const check = () => waits.every((wait) => wait.signal?.aborted) && poll.abort();
    const checking = setInterval(check, ABANDON_CHECK);
    this.#count(tenant, +1);
    try {
      const ids = [...new Set(waits.map((wait) => wait.id))];
      const ended = await this.#poll(tenant, poll.signal, (...call) => this.#ask(ids, ...call));
      const rest: Wait[] = [];
      for (const wait of waits) {
        const end = ended.get(wait.id);
        if (end instanceof FairleadError) wait.reject(end);
        else if (end) wait.resolve(end);
        else rest.push(wait);
      }
      if (rest.length > 0) await sleep(POLL_PAUSE);
      for (const wait of rest) this.#add(tenant, wait);
    } catch (error) {
      for (const wait of waits) wait.reject(error);
    } finally {
      clearInterval(checking);
      this.#count(tenant, -1);
    }
  }

  #count(tenant: string, change: number): void {
    const polls = (this.#polls.get(tenant) ?? 0) + change;
    if (polls > 0) this.#polls.set(tenant, polls);
    else this.#polls.delete(tenant);
  }

  async #poll<T>(tenant: string, signal: AbortSignal | undefined, ask: Ask<T>): Promise<T> {
    const until = performance.now() + SILENCE_MAX;
    for (let failures = 0; ; ) {
      const began = performance.now();
      try {
        const options = { tenant, signal, timeout: this.#length.ms + TRY_TIMEOUT };
        const answer = await ask(encodeDuration("timeout", this.#length.ms)!, options);
        this.#length.answered(performance.now() - began);
        return answer;
      } catch (thrown) {
        const error = failedCall(thrown);
        if (!worthRetrying(error, until - performance.now())) throw withOutcome(error, false);
        if (this.#length.wasCut(performance.now() - began, error)) continue;
        await sleep(backoff(++failures, error.retryAfter), undefined, { signal });
      }
    }
  }

  async #ask(ids: string[], timeout: string, options: TryOptions): Promise<Ended> {
    const ended: Ended = new Map();
    if (ids.length === 1) {
      // Cheaper for the server.
      const body = JSON.stringify({ jobId: ids[0], timeout });
      const { job, done } = await this.transport.post("JobService/WaitJob", body, options);
      return done ? ended.set(ids[0], { ...job, payload: undefined }) : ended;
    }
    const body = JSON.stringify({ jobIds: ids, timeout });
    const answer = await this.transport.post("JobService/WaitJobs", body, options);
    for (const job of answer.jobs ?? []) ended.set(job.id, job);
    for (const [id, rejection] of Object.entries(answer.rejections ?? {})) {
      const error = fromRejection(rejection);
      if (!error.transient) ended.set(id, error);
    }
    return ended;
  }
}
