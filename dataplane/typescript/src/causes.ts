// Reads what a handler threw, including the errors inside it.

import { inspect } from "node:util";
import { Fatal, RetryAfter, Snooze, Waiting, Yield } from "./task";

export const ERROR_LENGTH_MAX = 8 << 10;
/** How many errors of one chain or group a failure shows. */
const SHOWN_MAX = 8;

/** Returns an error and, depth first, those that it wraps: causes, groups and suppressed errors. */
function flatten(error: unknown, found = new Set<unknown>()): Set<unknown> {
  if (found.has(error)) return found;
  found.add(error);
  for (const inner of wrapped(error)) flatten(inner, found);
  return found;
}

function wrapped(error: any): unknown[] {
  const group = Array.isArray(error?.errors) ? error.errors : [];
  const suppressed = error?.name === "SuppressedError" ? [error.error, error.suppressed] : [];
  return [error?.cause, ...group, ...suppressed].filter((inner) => inner != null);
}

type Control = Fatal | RetryAfter | Snooze | Waiting | Yield;

/**
 * Returns the error that decides the attempt's outcome, if any. The outermost one counts. Within a
 * group the most severe one counts, and a real failure outweighs a Snooze, a Yield or a wait.
 */
export function findControl(error: unknown, seen = new Map<unknown, Control | undefined>()) {
  if ([Fatal, RetryAfter, Snooze, Waiting, Yield].some((kind) => error instanceof kind)) {
    return error as Control;
  }
  if (seen.has(error)) return seen.get(error);
  seen.set(error, undefined);
  const inner: (Control | undefined)[] = wrapped(error).map((each) => findControl(each, seen));
  const found: Control | undefined =
    inner.find((each) => each instanceof Fatal) ??
    inner.find((each) => each instanceof RetryAfter) ??
    (inner.includes(undefined) ? undefined : inner[0]);
  seen.set(error, found);
  return found;
}

/**
 * Returns the text of a failure. It leaves out the errors' other properties, which often hold a
 * request with its credentials, because tenants can read the text.
 */
export function describe(error: unknown): string {
  const [first, ...causes] = [...flatten(error)].slice(0, SHOWN_MAX);
  const deliberate = first instanceof Fatal || first instanceof RetryAfter;
  const head = deliberate ? first.message : textOf(first) ?? inspect(first, { depth: 0 });
  const tail = causes.map((cause) => `Caused by: ${textOf(cause) ?? summary(cause)}`);
  const share = Math.floor(ERROR_LENGTH_MAX / (1 + tail.length)) - 1;
  return [head, ...tail].map((text) => String(text).slice(0, share)).join("\n");
}

function textOf(error: any): string | undefined {
  const { stack, message, code } = error ?? {};
  if (typeof stack !== "string") return undefined;
  // Some libraries set the message after the stack was captured.
  const text = typeof message !== "string" || stack.includes(message) ? "" : `${message}\n`;
  const hasNewCode = typeof code === "string" && !stack.includes(code);
  return text + stack + (hasNewCode ? `\n    code: ${code}` : "");
}

function summary(cause: any): string {
  if (typeof cause !== "object") return String(cause);
  return typeof cause.message === "string" ? cause.message : inspect(cause, { depth: -1 });
}
