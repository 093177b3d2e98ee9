"use strict";
// Each call takes a connection. Without a bound, one tenant's thousands of calls would use up the
// process's files, its event loop, and the requests that the shared key may have in flight.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Turns = void 0;
const errors_1 = require("./errors");
const timers_1 = require("./timers");
/** As many as the transport keeps connections. */
const CALLS_PER_TENANT_MAX = 16;
class Turns {
    #lines = new Map();
    /** Makes a call when its tenant has room. `until` ends its time for retries. */
    async take(tenant, until, call) {
        const line = this.#lines.get(tenant) ?? { running: 0, waiting: new Set() };
        this.#lines.set(tenant, line);
        const full = line.running === CALLS_PER_TENANT_MAX;
        if (full)
            await new Promise((resolve) => line.waiting.add(resolve));
        else
            line.running++;
        try {
            // Or each of those that waited would spend another try's time on a silent server.
            if (full && line.gaveUp && timers_1.performance.now() > until)
                throw (0, errors_1.withOutcome)(line.gaveUp, false);
            line.gaveUp = undefined;
            return await call();
        }
        catch (error) {
            if (error instanceof errors_1.FairleadError && error.transient)
                line.gaveUp = error;
            throw error;
        }
        finally {
            const [next] = line.waiting;
            if (line.waiting.delete(next))
                next();
            else if (--line.running === 0)
                this.#lines.delete(tenant);
        }
    }
}
exports.Turns = Turns;
