// A worker has two halves. Its slots run handlers on the application's thread. Its session talks to
// the server from a thread of its own, so that a handler that blocks cannot keep leases from being
// extended. The slots answer every lease with exactly one outcome. Messages travel as JSON text,
// which is cheaper than cloning objects.

import type { Lease, Outcome } from "./api";
import type { Endpoint } from "./endpoint";
import type { ErrorCode } from "./errors";
import type { Progress } from "./job";
import type { StopReason } from "./task";

/** The precision of execution time-outs and of lease ends, in milliseconds. */
export const TICK = 100;

export interface Settings {
  endpoint: Endpoint;
  cell?: string;
  /** The fields of a LeaseRequest that describe the worker. */
  offer: { slots: number; prefetch: number; [field: string]: unknown };
  prefetchTime: number;
  leaseDuration: number;
  drainTimeout: number;
  stopGrace: number;
  stopAtLeaseEnd: boolean;
}

export type ToSlots =
  | { type: "add"; leases: Lease[] }
  /** Hand back those that have not started. With a reason, stop the others too. */
  | { type: "recall"; keys: string[]; reason?: StopReason }
  | { type: "warn"; message: string }
  | { type: "end"; refusal?: { code: ErrorCode; message: string } };

export type ToSession =
  | { type: "ended"; outcomes: Outcome[] }
  | { type: "progress"; key: string; progress: Progress }
  | { type: "stop" };
