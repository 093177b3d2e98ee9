// OpenTelemetry spans with the messaging conventions, if the application has @opentelemetry/api.

import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import type { Outcome } from "./api";
import type { OpenTelemetry } from "./endpoint";
import { badField } from "./errors";
import type { Task } from "./task";

/** A running task. Its class imports the client's modules, which import this one. */
type Attempt = Omit<Task, "traceparent"> & { traceparent: string; error: unknown };

interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
}

interface Span {
  spanContext(): SpanContext;
  setAttributes(attributes: object): void;
  setStatus(status: { code: number; message: string }): void;
  recordException(error: unknown): void;
  end(): void;
}

const [KIND_PRODUCER, KIND_CONSUMER, STATUS_ERROR] = [3, 4, 2];
const STATUS_LENGTH_MAX = 256;

let installed: OpenTelemetry | false | undefined;

/** Also looks beside the application, because this package may be linked or bundled. */
function findInstalled(): OpenTelemetry | false {
  const own = typeof __filename === "string" ? __filename : undefined;
  for (const from of [own, process.argv[1], join(".", "index.js")]) {
    try {
      if (from) return createRequire(resolve(from))("@opentelemetry/api");
    } catch {
      // It is optional.
    }
  }
  return false;
}

export function findTracing(given?: OpenTelemetry | false): Tracing | undefined {
  if (given && typeof given.trace?.getTracer !== "function") {
    throw badField("openTelemetry", "is not the module @opentelemetry/api: give that, or false");
  }
  if (process.env.OTEL_SDK_DISABLED?.trim().toLowerCase() === "true") return undefined;
  const api = given ?? (installed ??= findInstalled());
  return api ? new Tracing(api) : undefined;
}

/** A tracer that throws fails no submission and no job. */
function safely<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

function format(span?: SpanContext): string | undefined {
  if (!span || !/[^0]/.test(span.traceId)) return undefined;
  return `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 1}`;
}

/** The span of one call that submits jobs. */
export interface Sending {
  traceparent: string | undefined;
  end(ids: string[], error?: unknown): void;
}

export class Tracing {
  constructor(private readonly api: OpenTelemetry) {}

  /** The trace context of the caller's active span. */
  current(): string | undefined {
    return safely(() => format(this.api.trace.getSpanContext(this.api.context.active())));
  }

  /** `operation` is known only for a single job. */
  send(tenant: string, operation?: string, parent?: string): Sending | undefined {
    return safely(() => {
      const context = this.#under(this.api.context.active(), parent);
      const about = tenant ? { "fairlead.tenant": tenant } : {};
      const span = this.#start("send", operation, context, about);
      const end = (ids: string[], error?: unknown) => {
        const count = { "messaging.batch.message_count": ids.length };
        span.setAttributes(operation ? identify(ids[0]) : count);
        if (error) fail(span, error, String(error));
        span.end();
      };
      const traceparent = format(span.spanContext());
      return { traceparent, end: (ids, error) => safely(() => end(ids, error)) };
    });
  }

  /** Runs an attempt in a span below its submission's span. */
  async process(task: Attempt, run: () => Promise<Outcome>): Promise<Outcome> {
    const started = safely(() => {
      const parent = this.#under(this.api.ROOT_CONTEXT, task.traceparent);
      const span = this.#start("process", task.operation, parent, {
        ...identify(task.id),
        "fairlead.tenant": task.tenant,
        "fairlead.class": task.class,
        "fairlead.attempt": task.attempt,
      });
      task.traceparent = format(span.spanContext()) ?? task.traceparent;
      return { span, context: this.api.trace.setSpan(parent, span) };
    });
    if (!started) return run();
    const { span, context } = started;
    // The context manager may throw before or after it has started the attempt.
    let running: Promise<Outcome> | undefined;
    const runOnce = () => (running ??= run());
    safely(() => this.api.context.with(context, runOnce).catch(() => {}));
    const outcome = await runOnce();
    safely(() => {
      const { success, failure, wait } = outcome;
      const verdict = success ? "success" : failure ? "failure" : wait ? "wait" : "release";
      span.setAttributes({ "fairlead.outcome": verdict });
      if (failure) fail(span, task.error, failure.error);
      span.end();
    });
    return outcome;
  }

  #under(context: unknown, traceparent = ""): unknown {
    const [, traceId, spanId, flags] = /^\w\w-(\w{32})-(\w{16})-(\w\w)/.exec(traceparent) ?? [];
    if (!traceId) return context;
    const remote = { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
    return this.api.trace.setSpanContext(context, remote);
  }

  #start(type: "send" | "process", operation = "", context: unknown, more: object): Span {
    const named = { "messaging.destination.name": operation, "fairlead.operation": operation };
    const attributes = {
      "messaging.system": "fairlead",
      "messaging.operation.name": type,
      "messaging.operation.type": type,
      ...(operation && named),
      ...more,
    };
    const kind = type === "send" ? KIND_PRODUCER : KIND_CONSUMER;
    // The application may register its provider after it has created a client.
    const tracer = this.api.trace.getTracer("fairlead");
    return tracer.startSpan(`${type} ${operation}`.trim(), { kind, attributes }, context);
  }
}

const identify = (id?: string) => (id ? { "messaging.message.id": id, "fairlead.job": id } : {});

function fail(span: Span, error: unknown, message: string): void {
  span.setAttributes({ "error.type": (error as Error | undefined)?.name ?? "_OTHER" });
  if (error instanceof Error) span.recordException(error);
  span.setStatus({ code: STATUS_ERROR, message: message.slice(0, STATUS_LENGTH_MAX) });
}
