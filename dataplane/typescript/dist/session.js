"use strict";
// The half of a worker that leases, extends, reports and drains: see messages.ts. This file is the
// program of its thread. The worker terminates the thread after the message "end".
Object.defineProperty(exports, "__esModule", { value: true });
const node_crypto_1 = require("node:crypto");
const promises_1 = require("node:timers/promises");
const node_worker_threads_1 = require("node:worker_threads");
const api_1 = require("./api");
const contact_1 = require("./contact");
const errors_1 = require("./errors");
const extensions_1 = require("./extensions");
const floating_1 = require("./floating");
const health_1 = require("./health");
const ledger_1 = require("./ledger");
const log_1 = require("./log");
const messages_1 = require("./messages");
const retry_1 = require("./retry");
const signals_1 = require("./signals");
const tickets_1 = require("./tickets");
const transport_1 = require("./transport");
const watchdog_1 = require("./watchdog");
const window_1 = require("./window");
const wire_1 = require("./wire");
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
const ANNOUNCE_EVERY = 10000;
/** A Lease that is open this long waits for jobs, so replacing it is unlikely to lose any. */
const REPLACE_AFTER = 500;
/** Replaces the grace after a second request to stop. */
const HURRIED_GRACE = 1000;
const send = (message) => node_worker_threads_1.parentPort?.postMessage(JSON.stringify(message));
const warn = (message) => send({ type: "log", level: "warn", message });
function recall(keys, reason) {
    if (keys.length > 0)
        send({ type: "recall", keys, reason });
}
class Session {
    settings;
    #id = (0, node_crypto_1.randomUUID)();
    #contact = new contact_1.Contact(warn);
    #pollLength = new retry_1.PollLength();
    #transport;
    #ledger;
    #window;
    #tickets;
    #watchdog;
    #extendedAt = performance.now();
    #extending = false;
    #floating;
    #stops = 0;
    /** Counted apart, because each also arrives as a stop unless the event loop is blocked. */
    #signals = 0;
    #leaseSequence = 0;
    #leasedAt = 0;
    #polling;
    #lingering;
    constructor(settings) {
        this.settings = settings;
        this.#transport = new transport_1.Transport(settings.endpoint, settings.cell);
        this.#ledger = new ledger_1.Ledger(settings.offer.slots + settings.offer.prefetch);
        this.#window = new window_1.Window(settings.offer.slots, settings.offer.prefetch, settings.prefetchTime);
        this.#tickets = new tickets_1.Tickets(settings.tickets);
        this.#watchdog = new watchdog_1.Watchdog(settings, this.#ledger, this.#tickets, send);
        if (settings.cell || settings.offer.group)
            return;
        const { worker, operations, classes, slots } = settings.offer;
        this.#floating = new floating_1.Floating(this.#transport, {
            request: { session: this.#id, worker, operations, classes, slots, labels: settings.labels },
            held: () => [...this.#ledger.held.values()].map((held) => held.ref),
            announce: () => void (this.#ledger.draining || this.#poll()),
            warn,
        });
    }
    async start() {
        const { health, handlesSignals } = this.settings;
        if (handlesSignals) {
            (0, signals_1.onStopSignalInThread)(() => {
                this.#signals++;
                void this.#drain();
            });
        }
        try {
            const url = health && (await (0, health_1.serveHealth)(health, this.#probes()));
            if (url)
                send({ type: "log", level: "info", message: `health endpoint: ${url}/-/health` });
        }
        catch (error) {
            return this.#drain((0, errors_1.failedCall)(error));
        }
        setInterval(() => this.#tick(), messages_1.TICK);
        this.#advance();
    }
    #probes() {
        const alive = () => this.#watchdog.failure ?? this.#watchdog.problem;
        const ready = () => alive() ?? (this.#ledger.draining ? "stopping" : this.#contact.problem);
        return new Map(Object.entries({ "/-/health": alive, "/-/ready": ready }));
    }
    handle(message) {
        switch (message.type) {
            case "ended":
                for (const outcome of message.outcomes) {
                    this.#watchdog.returned(outcome);
                    this.#ledger.end(outcome);
                }
                return this.#advance();
            case "progress": {
                const held = this.#ledger.held.get(message.key);
                if (held)
                    held.progress = message.progress;
                return;
            }
            case "used": {
                const held = this.#ledger.held.get(message.key);
                if (held)
                    held.used = message.resources;
                return;
            }
            case "stepped": {
                const held = this.#ledger.held.get(message.key);
                if (held)
                    held.stepped = true;
                return;
            }
            case "logged": {
                const held = this.#ledger.held.get(message.key);
                if (!held?.lease?.logBytesMax)
                    return;
                if (message.line === undefined)
                    held.log = undefined;
                else
                    (held.log ??= new log_1.Tail(held.lease.logBytesMax)).add(message.line);
                return;
            }
            case "checkpoint":
            case "canYield": {
                const held = this.#ledger.held.get(message.key);
                if (!held)
                    return;
                if (message.type === "canYield")
                    held.canYield = true;
                else
                    held.checkpoint = message;
                return void this.#extendLeases();
            }
            case "stop":
                this.#stops++;
                void this.#drain();
        }
    }
    /** Starts the calls that the ledger wants now. */
    #advance(lingered = false) {
        const ledger = this.#ledger;
        if (ledger.accepting)
            this.#followWindow();
        while (ledger.canReport && (lingered || ledger.reportIsFull)) {
            void this.#report(ledger.openReport());
        }
        if (ledger.canReport) {
            this.#lingering ??= setTimeout(() => this.#advance(true), LINGER);
        }
        else {
            clearTimeout(this.#lingering);
            this.#lingering = undefined;
        }
        const announce = performance.now() - this.#leasedAt > ANNOUNCE_EVERY;
        if (ledger.accepting && !this.#polling && (ledger.wantsLease || announce))
            void this.#poll();
    }
    #followWindow() {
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
        if (!changed || ledger.held.size > ledger.capacity)
            return;
        if (this.#polling && now - this.#leasedAt < REPLACE_AFTER)
            return;
        Object.assign(offer, { slots, prefetch });
        void this.#poll();
    }
    /** Replaces any open Lease. It lists what is held, so the server takes back what never came. */
    async #poll() {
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
            }
            else {
                await this.#lease(request, signal);
            }
        }
        catch (error) {
            // If the last Lease fails, jobs that never came wait until their leases expire.
            if (!signal.aborted)
                (0, errors_1.failedCall)(error);
        }
        if (signal.aborted)
            return;
        this.#polling = undefined;
        this.#advance();
    }
    async #lease(request, signal) {
        const waits = this.#ledger.room > 0;
        for (let failures = 0;;) {
            const began = (this.#leasedAt = performance.now());
            // A long poll would delay the news that the worker is ready.
            const probing = this.settings.health && this.#contact.problem;
            const wait = waits && !probing ? this.#pollLength.ms : 0;
            const timed = { ...request, wait: (0, wire_1.encodeDuration)("wait", wait) };
            try {
                const answer = await this.#post("Lease", timed, { signal, timeout: wait + retry_1.TRY_TIMEOUT });
                const took = performance.now() - began;
                this.#pollLength.answered(took);
                this.#receive(answer);
                // The server did not wait, probably because it stops.
                if (wait > 0 && !answer.leases && took < 1000)
                    await (0, promises_1.setTimeout)(messages_1.TICK);
                return;
            }
            catch (thrown) {
                const error = (0, errors_1.failedCall)(thrown);
                if (this.#pollLength.wasCut(performance.now() - began, error))
                    continue;
                await this.#pause(++failures, error);
            }
        }
    }
    async #report(report) {
        let answer;
        let failures = 0;
        for (;;) {
            try {
                answer = await this.#post("Report", report, {});
                if (answer.results?.length === report.outcomes.length)
                    break;
                throw (0, transport_1.foreign)("results are missing");
            }
            catch (error) {
                await this.#pause(++failures, (0, errors_1.failedCall)(error));
            }
        }
        for (const outcome of report.outcomes) {
            const ticket = this.#ledger.held.get((0, api_1.leaseKey)(outcome))?.lease?.ticket;
            if (ticket)
                this.#tickets.discard(ticket);
        }
        this.#ledger.closeReport(report, answer.leases?.length ?? 0);
        answer.results.forEach(({ rejection, state }, i) => {
            const outcome = report.outcomes[i];
            if (rejection)
                this.#refused(outcome, rejection);
            if (!outcome.failure)
                return;
            const key = (0, api_1.leaseKey)(outcome);
            if (this.#ledger.held.has(key))
                return; // its outcome was replaced
            const jobFailed = state === "JOB_STATE_FAILED";
            send({ type: "answered", key, jobFailed, rejected: !!rejection });
        });
        this.#receive(answer);
        // The server repeats the jobs of its latest answer only.
        if (failures > 0 && this.#ledger.overtaken(report))
            void this.#poll();
        this.#advance();
    }
    #refused(outcome, { reason, message, field }) {
        const { jobId, token, release, runTime } = outcome;
        if (!release)
            warn(`the outcome of ${jobId} does not count: ${message}`);
        if (reason !== "BAD_FIELD" || !runTime)
            return;
        // Otherwise the lease would expire, and the job run again to the same end. The replacement has
        // no run time, so it is not replaced in turn.
        const failure = { error: `the server rejected the result: ${message}`, fatal: true };
        send({ type: "log", level: "error", message: `${jobId} failed permanently: ${failure.error}` });
        this.#ledger.grant({ jobId, token }, Infinity);
        const resources = field?.includes("resources") ? undefined : outcome.resources;
        this.#ledger.end({ jobId, token, failure, resources });
    }
    #receive({ cancels = [], recalls = [], leases = [] }) {
        const ledger = this.#ledger;
        for (const key of cancels.map(api_1.leaseKey)) {
            const held = ledger.held.get(key);
            if (!held || held.cancelled)
                continue;
            held.cancelled = performance.now();
            recall([key], "cancelled");
        }
        recall(recalls.map(api_1.leaseKey));
        const expires = performance.now() + this.settings.leaseDuration;
        const granted = leases.map((lease) => Object.assign(lease, { ticket: this.#tickets.issue() }));
        for (const lease of granted) {
            ledger.grant(lease, expires, lease);
            if (!ledger.accepting)
                ledger.end({ jobId: lease.jobId, token: lease.token, release: {} });
        }
        if (leases.length > 0 && ledger.accepting)
            send({ type: "add", leases: granted });
    }
    /** Makes one call at a time, so that an older checkpoint does not overtake a newer one. */
    async #extendLeases() {
        if (this.#extending)
            return;
        this.#extending = true;
        for (let due = this.#dueForExtension(); due.length > 0; due = this.#dueForExtension()) {
            await this.#extend(due);
        }
        this.#extending = false;
    }
    /** Returns all leases when they are due, or else those with a newly awaited checkpoint. */
    #dueForExtension() {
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
    async #extend(all) {
        const { leaseDuration } = this.settings;
        const timeout = Math.min(retry_1.TRY_TIMEOUT, leaseDuration / 3);
        const cells = (this.#floating?.byCell(all) ?? [all]).filter((group) => group.length > 0);
        while (cells.length > 0) {
            const part = (0, extensions_1.takeChunk)(cells[0]);
            if (cells[0].length === 0)
                cells.shift();
            const [sent, checkpoints] = [performance.now(), part.map((held) => held.checkpoint)];
            for (const checkpoint of checkpoints)
                if (checkpoint)
                    checkpoint.awaited = false;
            try {
                const extensions = part.map(extensions_1.extensionOf);
                const answer = await this.#post("Report", { extensions }, { timeout });
                this.#receive(answer);
                for (const held of part)
                    held.expires = sent + leaseDuration;
                (0, extensions_1.answerCheckpoints)(part, checkpoints, answer, send);
            }
            catch (error) {
                (0, errors_1.failedCall)(error); // each lease has time for another try
                for (const held of part)
                    held.log?.resend();
            }
        }
    }
    #tick() {
        const soon = performance.now() + messages_1.TICK;
        const overdue = this.#ledger.live.filter((held) => !held.ended && held.expires < soon);
        const keys = overdue.map((held) => (0, api_1.leaseKey)(held.ref));
        recall(keys, this.settings.stopAtLeaseEnd ? "lease_lost" : undefined);
        const wasBlocked = this.#ledger.blocked;
        this.#watchdog.check(performance.now());
        if (this.#ledger.blocked && !wasBlocked && this.#polling)
            void this.#poll();
        if (this.#watchdog.failure)
            void this.#drain();
        void this.#extendLeases();
        this.#advance();
    }
    async #drain(refusal) {
        const ledger = this.#ledger;
        const { held } = ledger;
        const { drainTimeout, stopGrace } = this.settings;
        if (ledger.draining)
            return;
        ledger.draining = true;
        const deadline = performance.now() + drainTimeout + stopGrace;
        recall([...held.keys()]);
        if (this.#polling)
            void this.#poll();
        const left = this.#floating?.leave();
        const idle = () => ledger.active === 0;
        await this.#until(idle, messages_1.TICK, 0);
        if (!idle())
            warn(`stopping: ${ledger.active} running jobs have ${drainTimeout / 1000} s`);
        await this.#until(idle, drainTimeout, 0);
        recall([...held.keys()], "shutdown");
        await this.#until(idle, stopGrace, HURRIED_GRACE);
        if (!idle())
            warn(`${ledger.active} handlers did not stop; releasing their jobs`);
        for (const { ref, checkpoint } of held.values()) {
            ledger.end({ ...ref, release: {}, checkpoint: checkpoint?.state });
        }
        await this.#until(() => held.size === 0 && !this.#polling, retry_1.TRY_TIMEOUT, HURRIED_GRACE);
        await left;
        const unreported = held.size + ((await this.#floating?.flush()) ?? 0);
        if (unreported > 0)
            warn(`${unreported} outcomes were not reported; those jobs run again`);
        const stuck = this.#watchdog.failure;
        await this.#watchdog.finish();
        send({ type: "end", refusal: refusal && { ...refusal, message: refusal.message }, stuck });
        await this.#enforceSignal(deadline);
    }
    /** An event loop that runs terminates this thread first, when it reads the message "end". */
    async #enforceSignal(deadline) {
        await this.#until(() => false, deadline - performance.now(), 0);
        while (this.#signals === 0 || !this.#ledger.blocked)
            await (0, promises_1.setTimeout)(messages_1.TICK);
        this.#watchdog.kill("the worker was told to stop");
    }
    async #until(done, limit, hurried) {
        let until = performance.now() + limit;
        while (!done() && performance.now() < until) {
            const repeated = this.#stops > 1 || this.#signals > 1;
            if (repeated)
                until = Math.min(until, performance.now() + hurried);
            await (0, promises_1.setTimeout)(messages_1.TICK / 10);
        }
    }
    async #post(to, request, options) {
        const body = () => JSON.stringify({ session: this.#id, ...request });
        const answer = await (this.#floating?.post(to, request, options) ??
            this.#transport.post(`WorkerService/${to}`, body(), options));
        this.#contact.answered();
        return answer;
    }
    async #pause(failures, error) {
        if (this.#contact.isFinal(performance.now(), error))
            void this.#drain(error);
        await (0, promises_1.setTimeout)((0, retry_1.backoff)(failures, error.retryAfter));
    }
}
const session = new Session(node_worker_threads_1.workerData);
node_worker_threads_1.parentPort?.on("message", (text) => session.handle(JSON.parse(text)));
void session.start();
