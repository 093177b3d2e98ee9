// The half of a worker that leases, extends, reports and drains: see messages.ts. This file is the
// program of its thread. The worker terminates the thread after the message "end".

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";
import { BATCH_ITEMS_MAX, leaseKey } from "./api";
import type { Outcome, Rejection, WorkerAnswer } from "./api";
import { Contact } from "./contact";
import { failedCall, type FairleadError } from "./errors";
import { answerCheckpoints, extensionOf, takeChunk } from "./extensions";
import { Floating, type LeaseRequest } from "./floating";
import { serveHealth } from "./health";
import { type Held, Ledger, PREFETCH_FOR, type Report } from "./ledger";
import { Tail } from "./log";
import { type Settings, TICK, type ToSession, type ToSlots } from "./messages";
import { backoff, PollLength, TRY_TIMEOUT } from "./retry";
import { onStopSignalInThread } from "./signals";
import type { StopReason } from "./task";
import { Tickets } from "./tickets";
import { FOREIGN, foreign, Transport, type TryOptions } from "./transport";
import { type Route, Visit } from "./visit";
import { Watchdog } from "./watchdog";
import { Window } from "./window";
import { decodeResult, encodeDuration, encodeResultError } from "./wire";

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
/** Limits the pause between two requests to start a job, during which its slot is idle. */
const START_RETRY_MAX = 1000;
/** Replaces the grace after a second request to stop. */
const HURRIED_GRACE = 1000;

const send = (message: ToSlots) => parentPort?.postMessage(JSON.stringify(message));
const warn = (message: string) => send({ type: "log", level: "warn", message });

class Session {
  readonly #id = randomUUID();
  readonly #contact = new Contact(warn);
  readonly #pollLength = new PollLength();
  readonly #transport: Transport;
  readonly #ledger: Ledger;
  readonly #window: Window;
  readonly #tickets: Tickets;
  readonly #watchdog: Watchdog;
  readonly #floating?: Floating;
  #stops = 0;
  /** Counted apart, because each also arrives as a stop unless the event loop is blocked. */
  #signals = 0;
  #leaseSequence = 0;
  #leasedAt = 0;
  #announcedAway = 0;
  #polling?: AbortController;
  #lingering?: NodeJS.Timeout;

  constructor(private readonly settings: Settings) {
    this.#transport = new Transport(settings.endpoint, settings.cell);
    this.#ledger = new Ledger(settings.offer.slots + settings.offer.prefetch, new Visit(this.#id));
    this.#window = new Window(settings.offer.slots, settings.offer.prefetch, settings.prefetchTime);
    this.#tickets = new Tickets(settings.tickets);
    this.#watchdog = new Watchdog(settings, this.#ledger, this.#tickets, send);
    if (settings.cell || settings.offer.group) return;
    const { worker, operations, classes, slots } = settings.offer;
    this.#floating = new Floating(this.#transport, {
      request: { session: this.#id, worker, operations, classes, slots, labels: settings.labels },
      ledger: this.#ledger,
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
      case "ended": {
        const { runTime } = message.outcomes[message.outcomes.length - 1];
        if (runTime) this.#ledger.noteRunTime(performance.now(), runTime);
        for (const outcome of message.outcomes) {
          this.#watchdog.returned(outcome);
          this.#ledger.end(outcome);
        }
        return this.#advance();
      }
      case "start":
        return this.#queueStarts(message.keys);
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
        return void this.#extendLeases(held.route);
      }
      case "stop":
        this.#stops++;
        void this.#drain();
    }
  }

  /** Takes unstarted jobs back here, because a busy event loop could start them before it reads. */
  #recall(keys: string[], reason?: StopReason): void {
    for (const key of keys) {
      const held = this.#ledger.held.get(key);
      if (held) this.#watchdog.takeBack(held);
    }
    if (keys.length > 0) send({ type: "recall", keys, reason });
  }

  /** Starts the calls that the ledger wants now. */
  #advance(lingered = false): void {
    const ledger = this.#ledger;
    if (this.#watchdog.failure) void this.#drain();
    if (ledger.accepting) this.#followWindow();
    for (let route; (route = ledger.nextRoute(lingered)); ) {
      void this.#report(route, ledger.openReport(route));
    }
    if (ledger.nextRoute(true)) {
      this.#lingering ??= setTimeout(() => this.#advance(true), LINGER);
    } else {
      clearTimeout(this.#lingering);
      this.#lingering = undefined;
    }
    if (this.#polling) return;

    const quiet = performance.now() - this.#leasedAt;
    if (ledger.accepting && (ledger.wantsLease || quiet > ANNOUNCE_EVERY)) void this.#poll();
    // The last call may have failed, and a new leader does not know about it.
    if (ledger.announcesDrain && quiet > EXTEND_EVERY_MAX) void this.#poll();
  }

  #followWindow(): void {
    const [ledger, window, now] = [this.#ledger, this.#window, performance.now()];
    const { offer } = this.settings;
    if (window.observe(now, ledger.held.size, ledger.active)) {
      const active = [...ledger.held].filter(([, held]) => !held.ended);
      this.#recall(active.slice(window.slots + window.minimum).map(([key]) => key));
    }
    const slots = window.slots - this.#watchdog.stuck;
    const prefetch = ledger.mayPrefetch(now) ? window.size : 0;
    ledger.capacity = slots + prefetch;
    // A shared worker's prefetch applies to one Lease and needs no announcement.
    if (ledger.visit.shared) offer.prefetch = prefetch;
    const changed = slots !== offer.slots || prefetch !== offer.prefetch;
    // The cell hears of a smaller size once the worker is within it: it would count the excess
    // against the room of other workers.
    if (!changed || ledger.occupied > ledger.capacity) return;
    if (this.#polling && now - this.#leasedAt < REPLACE_AFTER) return;
    Object.assign(offer, { slots, prefetch });
    void this.#poll();
  }

  /** A gateway counts a shared worker's slots until it is told, even without an open Lease. */
  #stopLeasing(): void {
    const ledger = this.#ledger;
    if (this.#polling || ledger.visit.shared || ledger.announcesDrain) void this.#poll();
  }

  /** Replaces any open Lease. It lists what is held, so the server takes back what never came. */
  async #poll(): Promise<void> {
    this.#polling?.abort();
    const { signal } = (this.#polling = new AbortController());
    const [{ offer }, away] = [this.settings, (this.#announcedAway = this.#ledger.away)];
    const request = {
      ...offer,
      ...this.#ledger.describe(this.#ledger.visit),
      slots: offer.slots - away,
      prefetch: away > 0 ? 0 : offer.prefetch,
      maxJobs: this.#ledger.leaseSize,
      sequence: ++this.#leaseSequence,
      confirmsStarts: true,
    };
    try {
      if (!this.#ledger.accepting) {
        const leaving = this.#ledger.announcesDrain || undefined;
        if (leaving) this.#leasedAt = performance.now();
        const last = { ...request, maxJobs: 1, wait: "0.001s", leaving };
        this.#receive(await this.#postLease(last, { signal, timeout: HURRIED_GRACE }));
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

  /** Reports bypass a shared worker's Lease, so it must not outlast what it offers. */
  #waitMax(): number {
    const [ledger, { offer }] = [this.#ledger, this.settings];
    if (!ledger.visit.shared) return ledger.room > 0 ? Infinity : 0;
    if (ledger.occupied >= offer.slots) return 0;
    return offer.prefetch > 0 ? PREFETCH_FOR : Infinity;
  }

  async #lease(request: LeaseRequest, signal: AbortSignal): Promise<void> {
    const [waitMax, { freed }] = [this.#waitMax(), this.#ledger];
    for (let failures = 0; ; ) {
      const began = (this.#leasedAt = performance.now());
      // A long poll would delay the news that the worker is ready.
      const probing = this.settings.health && this.#contact.problem;
      const wait = probing ? 0 : Math.min(waitMax, this.#pollLength.ms);
      const timed = { ...request, wait: encodeDuration("wait", wait) };
      try {
        const answer = await this.#postLease(timed, { signal, timeout: wait + TRY_TIMEOUT });
        const took = performance.now() - began;
        this.#pollLength.answered(took);
        this.#receive(answer);
        this.#ledger.refusedAt = !answer.leases && waitMax === 0 ? freed : undefined;
        // The server did not wait, probably because it stops.
        if (!answer.leases && took < Math.min(1000, wait) / 2) await sleep(TICK);
        return;
      } catch (thrown) {
        const error = failedCall(thrown);
        if (this.#pollLength.wasCut(performance.now() - began, error)) continue;
        await this.#pause(++failures, error);
      }
    }
  }

  /** Repeats a Report until its cell answers. Also returns how often it failed. */
  async #deliver(route: Route, report: Report): Promise<[WorkerAnswer, number]> {
    for (let failures = 0; ; ) {
      try {
        const answer = await this.#postReport(route, { ...report, honorsTenantSlotsMax: true }, {});
        if (answer.results?.length === report.outcomes.length) return [answer, failures];
        throw foreign("results are missing");
      } catch (thrown) {
        const error = failedCall(thrown);
        if (this.#ledger.isHome(route)) {
          await this.#pause(++failures, error);
          continue;
        }

        // The worker goes on serving other cells, which may take these slots.
        const { code, message } = error;
        if (code === "not_found" && !message.includes(FOREIGN)) {
          const deleted = { rejection: { code, message } };
          return [{ results: report.outcomes.map(() => deleted) }, failures];
        }
        if (++failures === 1) warn(`cannot report to cell ${route.cell}; trying again: ${message}`);
        report.maxJobs = 0;
        await sleep(backoff(failures, error.retryAfter));
      }
    }
  }

  async #report(route: Route, report: Report): Promise<void> {
    const [answer, failures] = await this.#deliver(route, report);
    for (const outcome of report.outcomes) {
      const ticket = this.#ledger.held.get(leaseKey(outcome))?.lease?.ticket;
      if (ticket) this.#tickets.discard(ticket);
    }
    this.#ledger.closeReport(route, report, answer.leases?.length ?? 0);
    answer.results?.forEach(({ rejection, state }, i) => {
      const outcome = report.outcomes[i];
      if (rejection) this.#refused(route, outcome, rejection);
      if (!outcome.failure) return;
      const key = leaseKey(outcome);
      if (this.#ledger.held.has(key)) return; // its outcome was replaced
      const jobFailed = state === "JOB_STATE_FAILED";
      send({ type: "answered", key, jobFailed, rejected: !!rejection });
    });
    this.#receive(answer, route);
    // The server repeats the jobs of its latest answer only.
    const overtaken = report.sequence < route.sequence;
    if (failures > 0 && overtaken && this.#ledger.isHome(route)) void this.#poll();
    this.#advance();
  }

  #refused(route: Route, outcome: Outcome, { reason, message, field }: Rejection): void {
    const { jobId, token, release, wait, runTime } = outcome;
    const hasResult = outcome.success?.result && !decodeResult(outcome.success).resultError;
    if (reason === "BAD_FIELD" && hasResult && !field?.includes("resources")) {
      const why = `the server rejected the result: ${message}`;
      warn(`${jobId} succeeds without a result: ${why}`);
      this.#ledger.grant({ jobId, token }, route, Infinity);
      return this.#ledger.end({ ...outcome, success: { result: encodeResultError(why) } });
    }

    if (!release && !wait) warn(`the outcome of ${jobId} does not count: ${message}`);
    if (reason !== "BAD_FIELD" || !runTime) return;
    // Otherwise the lease would expire, and the job run again to the same end. The replacement has
    // no run time, so it is not replaced in turn.
    const failure = { error: `the server rejected the result: ${message}`, fatal: true };
    send({ type: "log", level: "error", message: `${jobId} failed permanently: ${failure.error}` });
    this.#ledger.grant({ jobId, token }, route, Infinity);
    const resources = field?.includes("resources") ? undefined : outcome.resources;
    this.#ledger.end({ jobId, token, failure, resources });
  }

  /** `route` is that of a Report. The jobs of a Lease belong to the current visit. */
  #receive({ cancels = [], recalls = [], leases = [] }: WorkerAnswer, route?: Route): void {
    const ledger = this.#ledger;
    for (const key of cancels.map(leaseKey)) {
      const held = ledger.held.get(key);
      if (!held || held.cancelled) continue;
      held.cancelled = performance.now();
      this.#recall([key], "cancelled");
    }
    this.#recall(recalls.map(leaseKey));
    const expires = performance.now() + this.settings.leaseDuration;
    const granted = leases.map((lease) => Object.assign(lease, { ticket: this.#tickets.issue() }));
    for (const lease of granted) {
      ledger.grant(lease, route ?? ledger.visit.route(lease.cell), expires, lease);
      if (!ledger.accepting) ledger.end({ jobId: lease.jobId, token: lease.token, release: {} });
    }
    if (leases.length > 0 && ledger.accepting) send({ type: "add", leases: granted });
  }

  /** Returns a lease that may still start. For any other, it frees the slot. */
  #startable(key: string): Held | undefined {
    const held = this.#ledger.held.get(key);
    if (held && !held.ended) return held;
    send({ type: "recall", keys: [key] });
    return undefined;
  }

  #queueStarts(keys: string[]): void {
    const routes = new Set<Route>();
    for (const key of keys) {
      const held = this.#startable(key);
      if (!held) continue;
      held.startTries ??= 0;
      held.route.toStart.push(key);
      routes.add(held.route);
    }
    for (const route of routes) void this.#confirmStarts(route);
  }

  /**
   * Requests that arrive during one call share the next. Periodic extensions do not carry them,
   * because they must not wait for the cell's disk.
   */
  async #confirmStarts(route: Route): Promise<void> {
    if (route.starting) return;
    route.starting = true;
    while (route.toStart.length > 0) {
      const keys = route.toStart.splice(0, BATCH_ITEMS_MAX);
      const part = keys.flatMap((key) => this.#startable(key) ?? []);
      if (part.length > 0) await this.#sendStarts(route, part).catch(failedCall);

      // Each has its own backoff, so that one fenced tenant delays no other.
      for (const held of part) {
        if (held.startTries === undefined) continue;
        const pause = Math.min(backoff(++held.startTries), START_RETRY_MAX);
        setTimeout(() => this.#queueStarts([leaseKey(held.ref)]), pause);
      }
    }
    route.starting = false;
  }

  async #sendStarts(route: Route, part: Held[]): Promise<void> {
    const [{ leaseDuration }, sent] = [this.settings, performance.now()];
    const extensions = part.map(({ ref }) => ({ ...ref, unstarted: true, start: true }));
    const timeout = Math.min(TRY_TIMEOUT, leaseDuration / 2);
    const answer = await this.#postReport(route, { extensions }, { timeout });
    this.#receive(answer, route);

    const keys = (answer.starts ?? []).map(leaseKey).filter((key) => {
      const held = this.#startable(key);
      const expires = sent + leaseDuration;
      return held && Object.assign(held, { startTries: undefined, queuedAt: undefined, expires });
    });
    if (keys.length > 0) send({ type: "confirmed", keys });
    this.#advance();
  }

  /** Makes one call at a time, so that an older checkpoint does not overtake a newer one. */
  async #extendLeases(route: Route): Promise<void> {
    if (route.extending) return;
    route.extending = true;
    for (let due; (due = this.#dueForExtension(route)).length > 0; ) {
      await this.#extend(route, due);
    }
    route.extending = false;
  }

  /** Cancelled leases too: the cell holds their concurrency keys until they have stopped. */
  #extendable(): Held[] {
    return [...this.#ledger.held.values(), ...this.#watchdog.stillRunning];
  }

  /** Returns a cell's leases when they are due, or else those with a newly awaited checkpoint. */
  #dueForExtension(route: Route): Held[] {
    const now = performance.now();
    const all = this.#extendable().filter((held) => held.route === route);
    const usual = Math.min(EXTEND_EVERY_MAX, this.settings.leaseDuration / 3);
    const every = all.some((held) => held.checkpoint ?? held.canYield) ? CHECKPOINT_EVERY : usual;
    if (now - (route.extendedAt ??= now) < every) {
      return all.filter((held) => held.checkpoint?.awaited);
    }
    route.extendedAt = now;
    return all;
  }

  async #extend(route: Route, all: Held[]): Promise<void> {
    const { leaseDuration } = this.settings;
    const timeout = Math.min(TRY_TIMEOUT, leaseDuration / 3);
    while (all.length > 0) {
      const part = takeChunk(all);
      const [sent, checkpoints] = [performance.now(), part.map((held) => held.checkpoint)];
      for (const checkpoint of checkpoints) if (checkpoint) checkpoint.awaited = false;
      try {
        const extensions = part.map(extensionOf);
        const answer = await this.#postReport(route, { extensions }, { timeout });
        this.#receive(answer, route);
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
    this.#recall(keys, this.settings.stopAtLeaseEnd ? "lease_lost" : undefined);
    const wasAccepting = this.#ledger.accepting;
    this.#watchdog.check(performance.now());
    if (wasAccepting && !this.#ledger.accepting) this.#stopLeasing();
    if (this.#watchdog.failure) void this.#drain();
    for (const route of new Set(this.#extendable().map((held) => held.route))) {
      void this.#extendLeases(route);
    }
    this.#watchCells();
    this.#advance();
  }

  /** Keeps one cell from tying up slots that others could use. */
  #watchCells(): void {
    const ledger = this.#ledger;
    const keys = ledger.markStalled(performance.now());
    if (keys.length > 0) send({ type: "stalled", keys });

    const returned = this.#announcedAway > 0 && this.#announcedAway !== ledger.away;
    if (returned && !ledger.draining) void this.#poll();
  }

  async #drain(refusal?: FairleadError): Promise<void> {
    const ledger = this.#ledger;
    const { held } = ledger;
    const { drainTimeout, stopGrace } = this.settings;
    if (ledger.draining) return;
    ledger.draining = true;
    const deadline = performance.now() + drainTimeout + stopGrace;
    this.#recall([...held.keys()]);
    this.#stopLeasing();

    const left = this.#floating?.leave();
    const dueToStuck = this.#watchdog.failure !== undefined;
    const idle = () => ledger.active === (dueToStuck ? this.#watchdog.defiant : 0);
    await this.#until(idle, TICK, 0);
    if (!idle()) warn(`stopping: ${ledger.active} running jobs have ${drainTimeout / 1000} s`);
    await this.#until(idle, drainTimeout, 0);
    this.#recall([...held.keys()], "shutdown");
    await this.#until(idle, stopGrace, HURRIED_GRACE);
    if (ledger.active > 0) warn(`${ledger.active} handlers did not stop; releasing their jobs`);
    for (const { ref, checkpoint, lease, started = performance.now() } of held.values()) {
      // The run time tells the cell that the handler has started.
      const ran = Math.max(1, performance.now() - started);
      const runTime = lease?.atMostOnce ? `${(ran / 1000).toFixed(3)}s` : undefined;
      ledger.end({ ...ref, release: {}, runTime, checkpoint: checkpoint?.state });
    }
    await this.#until(() => held.size === 0 && !this.#polling, TRY_TIMEOUT, HURRIED_GRACE);
    await left;
    if (held.size > 0) warn(`${held.size} outcomes were not reported; those jobs run again`);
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

  async #postLease(request: LeaseRequest, options: TryOptions): Promise<WorkerAnswer> {
    const body = () => JSON.stringify({ session: this.#id, ...request });
    const answer = await (this.#floating?.lease(request, options) ??
      this.#transport.post("WorkerService/Lease", body(), options));
    this.#contact.answered();
    return answer;
  }

  async #postReport(route: Route, request: object, options: TryOptions): Promise<WorkerAnswer> {
    const [body, { cell }] = [JSON.stringify({ session: route.visit.session, ...request }), route];
    const answer = await this.#transport.post("WorkerService/Report", body, { ...options, cell });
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
