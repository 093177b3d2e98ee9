import type { Rejection } from "./api";
import { brand } from "./brand";

export type ErrorCode =
  | "invalid_argument"
  | "unauthenticated"
  | "permission_denied"
  | "not_found"
  | "already_exists"
  | "resource_exhausted"
  | "failed_precondition"
  | "aborted"
  | "unavailable"
  | "deadline_exceeded"
  | "unimplemented"
  | "internal";

/** A call was refused, or it got no answer. */
export class FairleadError extends Error {
  override readonly name = "FairleadError";
  /** A stable word such as BACKLOG_JOBS_MAX. Empty when Fairlead itself did not answer. */
  readonly reason: string = "";
  /** The field of the request that is at fault. */
  readonly field: string = "";
  /** The limit that was met. `scope`, `value` and `bound` describe it. */
  readonly limit: string = "";
  readonly scope: string = "";
  readonly value: number = 0;
  readonly bound: number = 0;
  /** Milliseconds until another try makes sense, or 0. */
  readonly retryAfter: number = 0;
  /** The job that already has the idempotency key. */
  readonly existingJobId: string = "";
  /** The call may have been applied. Submitting again with the same key is safe. */
  readonly outcomeUnknown: boolean = false;

  constructor(readonly code: ErrorCode, message: string, details: Partial<FairleadError> = {}) {
    const { cause, ...fields } = details;
    super(message, cause === undefined ? undefined : { cause });
    Object.assign(this, fields);
  }

  /** Whether the same call may succeed soon. */
  get transient(): boolean {
    if (this.code === "resource_exhausted" || this.code === "aborted") {
      return this.retryAfter > 0 && this.reason !== "QUOTA";
    }
    return this.code === "unavailable" || this.code === "deadline_exceeded";
  }
}

export function fromRejection(rejection: Rejection): FairleadError {
  // The caller never saw the request in which its job travelled, so an index would mislead.
  const own = (text = "") => text.replace(/^jobs\[\d+\]/, "job");
  return new FairleadError(rejection.code as ErrorCode, own(rejection.message), {
    reason: rejection.reason ?? "",
    field: own(rejection.field),
    limit: rejection.limit ?? "",
    scope: rejection.scope ?? "",
    value: Number(rejection.value ?? 0),
    bound: Number(rejection.bound ?? 0),
    retryAfter: 1000 * parseFloat(rejection.retryAfter ?? "0s"),
    existingJobId: rejection.existingJobId ?? "",
    outcomeUnknown: rejection.reason === "OUTCOME_UNKNOWN",
  });
}

export function badField(field: string, problem: string): FairleadError {
  const details = { reason: "BAD_FIELD", field };
  return new FairleadError("invalid_argument", `${field} ${problem}`, details);
}

export function inRange(field: string, value: number, low: number, high: number): number {
  if (typeof value === "number" && value >= low && value <= high) return value;
  const shown = typeof value === "string" ? `the string "${value}"` : value;
  throw badField(field, `is ${shown}: give a number from ${low} to ${high}`);
}

/** Every name of a type of options. The compiler keeps such a list complete. */
export type Names<Options> = Record<keyof Options, true>;

/** JavaScript has no compiler to find a misspelt or misplaced option. */
export function checkOptions(of: string, options: object, known: Record<string, true>): void {
  const refuse = (problem: string) =>
    badField("options", `of ${of} ${problem}: give { ${Object.keys(known).join(", ")} }`);
  if (typeof options !== "object") throw refuse(`are a ${typeof options}`);
  for (const name in options) if (!known[name]) throw refuse(`have no "${name}"`);
}

/** Returns a copy, since the callers who share a request each get their own error. */
export function withOutcome(error: FairleadError, outcomeUnknown: boolean): FairleadError {
  const { code, message, cause } = error;
  return new FairleadError(code, message, { ...error, cause, outcomeUnknown });
}

/** For a `catch` that handles failed calls only. Anything else is thrown again. */
export function failedCall(error: unknown): FairleadError {
  if (error instanceof FairleadError) return error;
  throw error;
}

/** Handlers outlasted their timeouts, and only a restart of the process frees their slots. */
export class WorkerStuck extends Error {
  override readonly name = "WorkerStuck";
}

brand(FairleadError, "FairleadError");
brand(WorkerStuck, "WorkerStuck");
