// The half of a worker that leases, extends, reports and drains: see messages.ts. This file is the
// program of its thread. The worker terminates the thread after the message "end".

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";
import { leaseKey } from "./api";
import type { Outcome, Rejection, WorkerAnswer } from "./api";
import { Contact } from "./contact";
import { failedCall, type FairleadError } from "./errors";
import { answerCheckpoints, extensionOf, takeChunk } from "./extensions";
import { Floating } from "./floating";
import { serveHealth } from "./health";
import { type Held, Ledger, type Report } from "./ledger";
import { Tail } from "./log";
import { type Settings, TICK, type ToSession, type ToSlots } from "./messages";
import { backoff, PollLength, TRY_TIMEOUT } from "./retry";
import { onStopSignalInThread } from "./signals";
import type { StopReason } from "./task";
import { Tickets } from "./tickets";
import { foreign, Transport, type TryOptions } from "./transport";
import { Watchdog } from "./watchdog";
import { Window } from "./window";
import { encodeDuration } from "./wire";

/** How long an outcome waits for others to share its Report. */
const LINGER = 1;
/** Extensions bring the news of cancelled jobs, so they are frequent even when leases are long. */
const EXTEND_EVERY_MAX = 3000;
/**
 * The interval while a job uses checkpoints. It limits both the work that a crash loses and the
 * delay of a request to yield.
 */
const CHECKPOINT_EVERY = 1000;
/** Only a Lease tells a restarted server what a worker offers, so a full worker sends one too. */
const ANNOUNCE_EVERY = 10_000;
/** A Lease that is open this long waits for jobs, so replacing it is unlikely to lose any. */
const REPLACE_AFTER = 500;
/** Replaces the grace after a second request to stop. */
const HURRIED_GRACE = 1000;

const send = (message: ToSlots) => parentPort?.postMessage(JSON.stringify(message));
const warn = (message: string) => send({ type: "log", level: "warn", message });

function recall(keys: string[], reason?: StopReason): void {
  if (keys.length > 0) send({ type: "recall", keys, reason });
}

class Session {
  readonly #id = randomUUID();
  readonly #contact = new Contact(warn);
  readonly #pollLength = new PollLength();
  readonly #transport: Transport;
  readonly #ledger: Ledger;
  readonly #window: Window;
  readonly #tickets: Tickets;
  readonly #watchdog: Watchdog;
  #extendedAt = performance.now();
  #extending = false;
  readonly #floating?: Floating;
  #stops = 0;
  /** Counted apart, because each also arrives as a stop unless the event loop is blocked. */
  #signals = 0;
  #leaseSequence = 0;
  #leasedAt = 0;
  #polling?: AbortController;
  #lingering?: NodeJS.Timeout;

  constructor(private readonly settings: Settings) {
    this.#transport = new Transport(settings.endpoint, settings.cell);
    this.#ledger = new Ledger(settings.offer.slots + settings.offer.prefetch);
    this.#window = new Window(settings.offer.slots, settings.offer.prefetch, settings.prefetchTime);
    this.#tickets = new Tickets(settings.tickets);
    this.#watchdog = new Watchdog(settings, this.#ledger, this.#tickets, send);
    if (settings.cell || settings.offer.group) return;
    const { worker, operations, classes, slots } = settings.offer;
    this.#floating = new Floating(this.#transport, {
      request: { session: this.#id, worker, operations, classes, slots, labels: settings.labels },
      held: () => [...this.#ledger.held.values()].map((held) => held.ref),
      announce: () => void (this.#ledger.draining || this.#poll()),
      warn,
    });
  }

  async start(): Promise<void> {
    const { health, handlesSignals } = this.settings;
    if (handlesSignals) {
      onStopSignalInThread(() => {
        this.#signals++;
        void this.#drain();
      });
    }
    try {
      const url = health && (await serveHealth(health, this.#probes()));
      if (url) send({ type: "log", level: "info", message: `health endpoint: ${url}/-/health` });
    } catch (error) {
      return this.#drain(failedCall(error));
    }
    setInterval(() => this.#tick(), TICK);
    this.#advance();
  }

  #probes() {
    const alive = () => this.#watchdog.failure ?? this.#watchdog.problem;
    const ready = () => alive() ?? (this.#ledger.draining ? "stopping" : this.#contact.problem);
    return new Map(Object.entries({ "/-/health": alive, "/-/ready": ready }));
  }

  handle(message: ToSession): void {
    switch (message.type) {
      case "ended":
        for (const outcome of message.outcomes) {
          this.#watchdog.returned(outcome);
          this.#ledger.end(outcome);
        }
        return this.#advance();
      case "progress": {
        const held = this.#ledger.held.get(message.key);
        if (held) held.progress = message.progress;
        return;
      }
      case "used": {
        const held = this.#ledger.held.get(message.key);
        if (held) held.used = message.resources;
        return;
      }
      case "stepped": {
        const held = this.#ledger.held.get(message.key);
        if (held) held.stepped = true;
        return;
      }
      case "logged": {
        const held = this.#ledger.held.get(message.key);
        if (!held?.lease?.logBytesMax) return;
        if (message.line === undefined) held.log = undefined;
        else (held.log ??= new Tail(held.lease.logBytesMax)).add(message.line);
        return;
      }
      case "checkpoint":
      case "canYield": {
        const held = this.#ledger.held.get(message.key);
        if (!held) return;
        if (message.type === "canYield") held.canYield = true;
        else held.checkpoint = message;
        return void this.#extendLeases();
      }
      case "stop":
        this.#stops++;
        void this.#drain();
    }
  }

  /** Starts the calls that the ledger wants now. */
  #advance(lingered = false): void {
    const ledger = this.#ledger;
    if (ledger.accepting) this.#followWindow();
    while (ledger.canReport && (lingered || ledger.reportIsFull)) {
      void this.#report(ledger.openReport());
    }
    if (ledger.canReport) {
      this.#lingering ??= setTimeout(() => this.#advance(true), LINGER);
    } else {
      clearTimeout(this.#lingering);
      this.#lingering = undefined;
    }
    const announce = performance.now() - this.#leasedAt > ANNOUNCE_EVERY;
    if (ledger.accepting && !this.#polling && (ledger.wantsLease || announce)) void this.#poll();
  }

  #followWindow(): void {
    const [ledger, window, now] = [this.#ledger, this.#window, performance.now()];
    const { offer } = this.settings;
    if (window.observe(now, ledger.held.size, ledger.active)) {
      const active = [...ledger.held].filter(([, held]) => !held.ended);
      recall(active.slice(window.slots + window.minimum).map(([key]) => key));
    }
    const slots = window.slots - this.#watchdog.stuck;
    const prefetch = ledger.degraded ? 0 : window.size;
    ledger.capacity = slots + prefetch;
    const changed = slots !== offer.slots || prefetch !== offer.prefetch;
    // The cell hears of a smaller size once the worker is within it: it would count the excess
    // against the room of other workers.
    if (!changed || ledger.held.size > ledger.capacity) return;
    if (this.#polling && now - this.#leasedAt < REPLACE_AFTER) return;
    Object.assign(offer, { slots, prefetch });
    void this.#poll();
  }

  /** Replaces any open Lease. It lists what is held, so the server takes back what never came. */
  async #poll(): Promise<void> {
    this.#polling?.abort();
    const { signal } = (this.#polling = new AbortController());
    const request = {
      ...this.settings.offer,
      maxJobs: this.#ledger.leaseSize,
      sequence: ++this.#leaseSequence,
      reportSequence: this.#ledger.answeredSequence,
      held: [...this.#ledger.held.values()].map((held) => held.ref),
    };
    try {
      if (!this.#ledger.accepting) {
        const last = { ...request, maxJobs: 1, wait: "0.001s" };
        this.#receive(await this.#post("Lease", last, { signal, timeout: HURRIED_GRACE }));
      } else {
        await this.#lease(request, signal);
      }
    } catch (error) {
      // If the last Lease fails, jobs that never came wait until their leases expire.
      if (!signal.aborted) failedCall(error);
    }
    if (signal.aborted) return;
    this.#polling = undefined;
    this.#advance();
  }

  async #lease(request: object, signal: AbortSignal): Promise<void> {
    const waits = this.#ledger.room > 0;
    for (let failures = 0; ; ) {
      const began = (this.#leasedAt = performance.now());
      // A long poll would delay the news that the worker is ready.
      const probing = this.settings.health && this.#contact.problem;
      const wait = waits && !probing ? this.#pollLength.ms : 0;
      const timed = { ...request, wait: encodeDuration("wait", wait) };
      try {
        const answer = await this.#post("Lease", timed, { signal, timeout: wait + TRY_TIMEOUT });
        const took = performance.now() - began;
        this.#pollLength.answered(took);
        this.#receive(answer);
        // The server did not wait, probably because it stops.
        if (wait > 0 && !answer.leases && took < 1000) await sleep(TICK);
        return;
      } catch (thrown) {
        const error = failedCall(thrown);
        if (this.#pollLength.wasCut(performance.now() - began, error)) continue;
        await this.#pause(++failures, error);
      }
    }
  }

  async #report(report: Report): Promise<void> {
    let answer: WorkerAnswer;
    let failures = 0;
    for (;;) {
      try {
        answer = await this.#post("Report", report, {});
        if (answer.results?.length === report.outcomes.length) break;
        throw foreign("results are missing");
      } catch (error) {
        await this.#pause(++failures, failedCall(error));
      }
    }
    for (const outcome of report.outcomes) {
      const ticket = this.#ledger.held.get(leaseKey(outcome))?.lease?.ticket;
      if (ticket) this.#tickets.discard(ticket);
    }
    this.#ledger.closeReport(report, answer.leases?.length ?? 0);
    answer.results.forEach(({ rejection, state }, i) => {
      const outcome = report.outcomes[i];
      if (rejection) this.#refused(outcome, rejection);
      if (!outcome.failure) return;
      const key = leaseKey(outcome);
      if (this.#ledger.held.has(key)) return; // its outcome was replaced
      const jobFailed = state === "JOB_STATE_FAILED";
      send({ type: "answered", key, jobFailed, rejected: !!rejection });
    });
    this.#receive(answer);
    // The server repeats the jobs of its latest answer only.
    if (failures > 0 && this.#ledger.overtaken(report)) void this.#poll();
    this.#advance();
  }

  #refused(outcome: Outcome, { reason, message, field }: Rejection): void {
    const { jobId, token, release, runTime } = outcome;
    if (!release) warn(`the outcome of ${jobId} does not count: ${message}`);
    if (reason !== "BAD_FIELD" || !runTime) return;
    // Otherwise the lease would expire, and the job run again to the same end. The replacement has
    // no run time, so it is not replaced in turn.
    const failure = { error: `the server rejected the result: ${message}`, fatal: true };
    send({ type: "log", level: "error", message: `${jobId} failed permanently: ${failure.error}` });
    this.#ledger.grant({ jobId, token }, Infinity);
    const resources = field?.includes("resources") ? undefined : outcome.resources;
    this.#ledger.end({ jobId, token, failure, resources });
  }

  #receive({ cancels = [], recalls = [], leases = [] }: WorkerAnswer): void {
    const ledger = this.#ledger;
    for (const key of cancels.map(leaseKey)) {
      const held = ledger.held.get(key);
      if (!held || held.cancelled) continue;
      held.cancelled = performance.now();
      recall([key], "cancelled");
    }
    recall(recalls.map(leaseKey));
    const expires = performance.now() + this.settings.leaseDuration;
    const granted = leases.map((lease) => Object.assign(lease, { ticket: this.#tickets.issue() }));
    for (const lease of granted) {
      ledger.grant(lease, expires, lease);
      if (!ledger.accepting) ledger.end({ jobId: lease.jobId, token: lease.token, release: {} });
    }
    if (leases.length > 0 && ledger.accepting) send({ type: "add", leases: granted });
  }

  /** Makes one call at a time, so that an older checkpoint does not overtake a newer one. */
  async #extendLeases(): Promise<void> {
    if (this.#extending) return;
    this.#extending = true;
    for (let due = this.#dueForExtension(); due.length > 0; due = this.#dueForExtension()) {
      await this.#extend(due);
    }
    this.#extending = false;
  }

  /** Returns all leases when they are due, or else those with a newly awaited checkpoint. */
  #dueForExtension(): Held[] {
    // Cancelled leases too: the cell holds their concurrency keys until they have stopped.
    const all = [...this.#ledger.held.values()];
    const usual = Math.min(EXTEND_EVERY_MAX, this.settings.leaseDuration / 3);
    const every = all.some((held) => held.checkpoint ?? held.canYield) ? CHECKPOINT_EVERY : usual;
    if (performance.now() - this.#extendedAt < every) {
      return all.filter((held) => held.checkpoint?.awaited);
    }
    this.#extendedAt = performance.now();
    return [...all, ...this.#watchdog.stillRunning];
  }

  async #extend(all: Held[]): Promise<void> {
    const { leaseDuration } = this.settings;
    const timeout = Math.min(TRY_TIMEOUT, leaseDuration / 3);
    const cells = (this.#floating?.byCell(all) ?? [all]).filter((group) => group.length > 0);
    while (cells.length > 0) {
      const part = takeChunk(cells[0]);
      if (cells[0].length === 0) cells.shift();
      const [sent, checkpoints] = [performance.now(), part.map((held) => held.checkpoint)];
      for (const checkpoint of checkpoints) if (checkpoint) checkpoint.awaited = false;
      try {
        const extensions = part.map(extensionOf);
        const answer = await this.#post("Report", { extensions }, { timeout });
        this.#receive(answer);
        for (const held of part) held.expires = sent + leaseDuration;
        answerCheckpoints(part, checkpoints, answer, send);
      } catch (error) {
        failedCall(error); // each lease has time for another try
        for (const held of part) held.log?.resend();
      }
    }
  }

  #tick(): void {
    const soon = performance.now() + TICK;
    const overdue = this.#ledger.live.filter((held) => !held.ended && held.expires < soon);
    const keys = overdue.map((held) => leaseKey(held.ref));
    recall(keys, this.settings.stopAtLeaseEnd ? "lease_lost" : undefined);
    const wasBlocked = this.#ledger.blocked;
    this.#watchdog.check(performance.now());
    if (this.#ledger.blocked && !wasBlocked && this.#polling) void this.#poll();
    if (this.#watchdog.failure) void this.#drain();
    void this.#extendLeases();
    this.#advance();
  }

  async #drain(refusal?: FairleadError): Promise<void> {
    const ledger = this.#ledger;
    const { held } = ledger;
    const { drainTimeout, stopGrace } = this.settings;
    if (ledger.draining) return;
    ledger.draining = true;
    const deadline = performance.now() + drainTimeout + stopGrace;
    recall([...held.keys()]);
    if (this.#polling) void this.#poll();

    const left = this.#floating?.leave();
    const idle = () => ledger.active === 0;
    await this.#until(idle, TICK, 0);
    if (!idle()) warn(`stopping: ${ledger.active} running jobs have ${drainTimeout / 1000} s`);
    await this.#until(idle, drainTimeout, 0);
    recall([...held.keys()], "shutdown");
    await this.#until(idle, stopGrace, HURRIED_GRACE);
    if (!idle()) warn(`${ledger.active} handlers did not stop; releasing their jobs`);
    for (const { ref, checkpoint } of held.values()) {
      ledger.end({ ...ref, release: {}, checkpoint: checkpoint?.state });
    }
    await this.#until(() => held.size === 0 && !this.#polling, TRY_TIMEOUT, HURRIED_GRACE);
    await left;
    const unreported = held.size + ((await this.#floating?.flush()) ?? 0);
    if (unreported > 0) warn(`${unreported} outcomes were not reported; those jobs run again`);
    const stuck = this.#watchdog.failure;
    await this.#watchdog.finish();
    send({ type: "end", refusal: refusal && { ...refusal, message: refusal.message }, stuck });
    await this.#enforceSignal(deadline);
  }

  /** An event loop that runs terminates this thread first, when it reads the message "end". */
  async #enforceSignal(deadline: number): Promise<void> {
    await this.#until(() => false, deadline - performance.now(), 0);
    while (this.#signals === 0 || !this.#ledger.blocked) await sleep(TICK);
    this.#watchdog.kill("the worker was told to stop");
  }

  async #until(done: () => boolean, limit: number, hurried: number): Promise<void> {
    let until = performance.now() + limit;
    while (!done() && performance.now() < until) {
      const repeated = this.#stops > 1 || this.#signals > 1;
      if (repeated) until = Math.min(until, performance.now() + hurried);
      await sleep(TICK / 10);
    }
  }

  async #post(to: "Lease" | "Report", request: object, options: TryOptions) {
    const body = () => JSON.stringify({ session: this.#id, ...request });
    const answer = await (this.#floating?.post(to, request, options) ??
      this.#transport.post(`WorkerService/${to}`, body(), options));
    this.#contact.answered();
    return answer;
  }

  async #pause(failures: number, error: FairleadError): Promise<void> {
    if (this.#contact.isFinal(performance.now(), error)) void this.#drain(error);
    await sleep(backoff(failures, error.retryAfter));
  }
}

const session = new Session(workerData);
parentPort?.on("message", (text) => session.handle(JSON.parse(text)));
void session.start();
