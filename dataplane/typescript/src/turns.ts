// Each call takes a connection. Without a bound, one tenant's thousands of calls would use up the
// process's files, its event loop, and the requests that the shared key may have in flight.

import { FairleadError, withOutcome } from "./errors";
import { performance } from "./timers";

/** As many as the transport keeps connections. */
const CALLS_PER_TENANT_MAX = 16;

interface Line {
  running: number;
  waiting: Set<() => void>;
  /** Why the latest call ran out of time. */
  gaveUp?: FairleadError;
}

export class Turns {
  readonly #lines = new Map<string, Line>();

  /** Makes a call when its tenant has room. `until` ends its time for retries. */
  async take<T>(tenant: string, until: number, call: () => Promise<T>): Promise<T> {
    const line: Line = this.#lines.get(tenant) ?? { running: 0, waiting: new Set() };
    this.#lines.set(tenant, line);
    const full = line.running === CALLS_PER_TENANT_MAX;
    if (full) await new Promise<void>((resolve) => line.waiting.add(resolve));
    else line.running++;
    try {
      // Or each of those that waited would spend another try's time on a silent server.
      if (full && line.gaveUp && performance.now() > until) throw withOutcome(line.gaveUp, false);
      line.gaveUp = undefined;
      return await call();
    } catch (error) {
      if (error instanceof FairleadError && error.transient) line.gaveUp = error;
      throw error;
    } finally {
      const [next] = line.waiting;
      if (line.waiting.delete(next)) next();
      else if (--line.running === 0) this.#lines.delete(tenant);
    }
  }
}
