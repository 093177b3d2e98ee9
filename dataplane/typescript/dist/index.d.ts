/**
 * Submit and run background jobs on Fairlead.
 *
 * `operation` names a kind of job and its types. A `Client` submits jobs, and a `Worker` runs them.
 * `testing` runs a handler alone or starts a real server. Durations are milliseconds.
 *
 * @packageDocumentation
 */
export { Batch } from "./batch";
export type { BatchInfo, BatchOptions, FollowUps } from "./batch";
export type { CallOptions } from "./channel";
export { BatchError, Client, Job, JobFailed } from "./client";
export type { ClientOptions, JobFilter, RetryOptions, TenantOptions } from "./client";
export type { ConnectionOptions, OpenTelemetry } from "./endpoint";
export { FairleadError, WorkerStuck } from "./errors";
export type { ErrorCode } from "./errors";
export { operation } from "./job";
export type { JobClass, JobInfo, JobOptions, JobSpec, JobState, Operation, Progress } from "./job";
export type { AttemptInfo, AttemptOutcome, OperationOptions, WaitInfo } from "./job";
export type { Logger } from "./log";
export { insertOutbox, outboxStatement } from "./outbox";
export type { OutboxOptions, OutboxStatement, Transaction } from "./outbox";
export { Schedule } from "./schedule";
export type { ScheduleInfo, ScheduleOptions, ScheduleRun } from "./schedule";
export type { StandardSchema } from "./schema";
export { Fatal, RetryAfter, Snooze, Stopped, Waiting, Yield } from "./task";
export type { Failure, FailureHook, Handler, Middleware, Step, StopReason, Task } from "./task";
export type { Children, Waited, WaitOptions } from "./task";
export * as testing from "./testing";
export { InvalidWebhook, verifyWebhook } from "./webhook";
export type { Webhook, WebhookHeaders } from "./webhook";
export { Worker } from "./worker";
export type { WorkerOptions } from "./worker";
