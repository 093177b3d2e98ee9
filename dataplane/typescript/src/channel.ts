// What all tenants of a client share.

import type { Answers, Procedure } from "./api";
import type { Endpoint } from "./endpoint";
import { checkOptions, failedCall, inRange, withOutcome } from "./errors";
import { Budget } from "./retry";
import { Submitter } from "./submit";
import { performance, sleep, startTimeout } from "./timers";
import type { Tracing } from "./tracing";
import { Transport } from "./transport";
import { Turns } from "./turns";
import { Waiter } from "./wait";

/** @internal */
export const RETRY_FOR_DEFAULT = 30_000;

/** The longest delay that setTimeout takes. */
const TIMEOUT_MAX = 2 ** 31 - 1;

/** When to stop waiting for a call. That cancels no job, and the call may still take effect. */
export interface CallOptions {
  /** Rejects with the signal's reason. */
  signal?: AbortSignal;
  /** Milliseconds. Rejects with an error whose name is TimeoutError. */
  timeout?: number;
}

export class Channel {
  readonly submitter: Submitter;
  readonly waiter: Waiter;
  readonly #transport: Transport;
  readonly #budget = new Budget();
  readonly #turns = new Turns();
  #closed = false;

  constructor(endpoint: Endpoint, private readonly retryFor: number, readonly tracing?: Tracing) {
    this.#transport = new Transport(endpoint);
    this.submitter = new Submitter(this.#transport, this.#budget, retryFor);
    this.waiter = new Waiter(this.#transport);
  }

  /** Runs work until it ends or the caller gives up. Its signal aborts in both cases. */
  async within<T>(options: CallOptions | undefined, work: (signal?: AbortSignal) => Promise<T>) {
    if (this.#closed) throw new Error("the client is closed");
    if (!options) return work();
    checkOptions("a call", options, { signal: true, timeout: true });
    const { signal, timeout = Infinity } = options;
    signal?.throwIfAborted();
    inRange("timeout", timeout, 0, Infinity);
    const over = new AbortController();
    let cancelTimeout: (() => void) | undefined;
    let aborted = () => {};
    try {
      return await new Promise<T>((resolve, reject) => {
        const late = () => reject(new DOMException(`gave up after ${timeout} ms`, "TimeoutError"));
        if (timeout <= TIMEOUT_MAX) cancelTimeout = startTimeout(late, timeout);
        aborted = () => reject(signal?.reason);
        signal?.addEventListener("abort", aborted);
        work(over.signal).then(resolve, reject);
      });
    } finally {
      cancelTimeout?.();
      signal?.removeEventListener("abort", aborted);
      over.abort("over"); // the default reason has a stack, which costs more than the call
    }
  }

  call<P extends Procedure>(tenant: string, to: P, request: object, options?: CallOptions) {
    const until = performance.now() + this.retryFor;
    const tries = async (signal?: AbortSignal): Promise<Answers[P]> => {
      this.#budget.earn();
      for (let failures = 1, unknown = false; ; failures++) {
        try {
          const body = JSON.stringify(request);
          const answer = await this.#transport.post(to, body, { tenant, signal });
          return unknown ? repeated(to, answer) : answer;
        } catch (thrown) {
          const error = failedCall(thrown);
          unknown ||= error.outcomeUnknown;
          const delay = this.#budget.delay(performance.now(), until, failures, error);
          if (delay === undefined) throw withOutcome(error, unknown);
          await sleep(delay, undefined, { signal });
        }
      }
    };
    return this.within(options, (signal) => this.#turns.take(tenant, until, () => tries(signal)));
  }

  close(): void {
    this.#closed = true;
    this.#transport.close();
  }
}

/** Corrects the response to a repeat for what the try whose response was lost has done. */
function repeated<P extends Procedure>(to: P, answer: Answers[P]): Answers[P] {
  if (to !== "JobService/CancelJob") return answer;
  const { job } = answer as Answers["JobService/CancelJob"];
  return job?.state === "JOB_STATE_CANCELLED" ? { ...answer, cancelled: true } : answer;
}
