// When to try again. Times are milliseconds, and the numbers are the same in every SDK.

import type { FairleadError } from "./errors";

export const TRY_TIMEOUT = 10_000;
export const DELAY_MAX = 2000;
const DELAY_MIN = 50;
const REST_PER_JOB = 1;
const POLL_MIN = 2000;
const POLL_MAX = 25_000;

/** Full jitter under a bound that doubles, on top of what the server asked for. */
export function backoff(failures: number, retryAfter = 0): number {
  return retryAfter + Math.random() * Math.min(DELAY_MAX, DELAY_MIN * 2 ** (failures - 1));
}

export function worthRetrying(error: FairleadError, timeLeft: number): boolean {
  return error.transient && error.retryAfter < timeLeft;
}

/**
 * How long a tenant sends nothing, after these refusals of jobs that it will send again. Beyond its
 * rate, the jobs behind them would be refused too. No rate is lost by resting for less time than
 * its burst takes to come back.
 */
export function rest(refusals: FairleadError[]): number {
  const rated = refusals.filter((error) => error.limit === "submit_rate");
  if (rated.length === 0) return 0;
  return Math.min(REST_PER_JOB * rated.length, rated[0].bound * rated[0].retryAfter);
}

const RATE_LIMITS = ["submit_rate", "submit_cost_rate"];

/**
 * How many pending jobs a call sends next. `limit` rejected some of the last ones, if any. Under a
 * limit, it sends a few more than were accepted. A rate limit applies to all jobs alike. Any other
 * may block only the first jobs, so the size grows until the later ones are tried too.
 */
export function resendSize(sent: number, accepted: number, limit: string): number {
  const paced = RATE_LIMITS.includes(limit) || (limit !== "" && accepted > 0);
  return paced ? Math.floor(1.5 * accepted) + 1 : 2 * sent;
}

/** Whether no earlier try created the job. These limits never reject a duplicate. */
export function provesAbsence({ limit }: FairleadError): boolean {
  return RATE_LIMITS.includes(limit) || limit.startsWith("backlog_");
}

const TOKENS_PER_CALL = 0.1;
const TOKENS_PER_MS = 10 / 1000;
const TOKENS_MAX = 100;

/** A token bucket that keeps a client's retries from multiplying the load on a weak server. */
export class Budget {
  #tokens = TOKENS_MAX;
  #at = 0;

  earn(): void {
    this.#tokens = Math.min(TOKENS_MAX, this.#tokens + TOKENS_PER_CALL);
  }

  /** Returns how long to wait before the next try, or undefined to give up. */
  delay(now: number, until: number, failures: number, error: FairleadError): number | undefined {
    this.#tokens = Math.min(TOKENS_MAX, this.#tokens + TOKENS_PER_MS * (now - this.#at));
    this.#at = now;
    // A tenant that meets its own limit is told when to come back, and leaves others the budget.
    const cost = error.code === "resource_exhausted" ? 0 : 1;
    const turn = (cost * Math.max(0, 1 - this.#tokens)) / TOKENS_PER_MS;
    const left = until - now;
    if (!worthRetrying(error, left) || turn > left) return undefined;
    this.#tokens -= cost;
    return Math.max(turn, Math.min(left, backoff(failures, error.retryAfter)));
  }
}

/** How long a long poll waits. It shrinks behind a proxy that cuts long requests. */
export class PollLength {
  ms = POLL_MAX;

  answered(took: number): void {
    if (took >= this.ms) this.ms = Math.min(POLL_MAX, (this.ms * 17) / 16);
  }

  wasCut(took: number, error: FairleadError): boolean {
    const cut = !error.reason && took > POLL_MIN && took < this.ms;
    if (cut) this.ms = Math.max(POLL_MIN, (took * 3) / 4);
    return cut;
  }
}
