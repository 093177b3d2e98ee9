// Decides how many jobs a worker holds beyond its slots. It reads no clock.

/** Jobs that take no time still cost the cell some, and a quiet tenant's job waits for that. */
const WINDOW_MAX = 256;
/** The length of one measurement, in units of the horizon. */
const HORIZONS_PER_PERIOD = 5;
/** The rest after a stall. Without it, a mix of short and long jobs would go back over and over. */
const STALL_PERIODS = 100;

/** Its size is as many jobs as the worker gets through within the horizon. */
export class Window {
  size: number;
  #sample = { since: 0, ended: 0, busy: 0, heldMax: 0 };
  #active = 0;
  #observedAt = 0;
  #growAfter = 0;
  #overdue = false;

  constructor(readonly slots: number, readonly minimum: number, private readonly horizon: number) {
    this.size = minimum;
  }

  /**
   * Takes each change in the leases that are held, and in those that run or wait for a slot.
   * Returns whether the jobs beyond the minimum must go back to the cell.
   */
  observe(now: number, held: number, active: number): boolean {
    if (this.horizon === 0 || this.minimum === 0 || this.minimum >= WINDOW_MAX) return false;
    const sample = this.#sample;
    if (this.#active > 0) sample.busy += now - this.#observedAt;
    sample.ended += Math.max(0, this.#active - active);
    sample.heldMax = Math.max(sample.heldMax, held);
    this.#active = active;
    this.#observedAt = now;
    return now - sample.since >= HORIZONS_PER_PERIOD * this.horizon && this.#resize(now);
  }

  #resize(now: number): boolean {
    const { ended, busy, heldMax } = this.#sample;
    this.#sample = { since: now, ended: 0, busy: 0, heldMax: 0 };
    // One slow period alone may be a pause of the whole process.
    const overdue = this.#active - this.slots > Math.max(this.minimum, ended);
    const stalled = overdue && this.#overdue;
    this.#overdue = overdue;
    if (stalled) this.#growAfter = now + STALL_PERIODS * HORIZONS_PER_PERIOD * this.horizon;
    const fits = (ended * this.horizon) / Math.max(busy, 1e-6);
    // Only a window that was used grows: the jobs of the next burst may be long.
    const size = Math.min(fits, 2 * (heldMax - this.slots), WINDOW_MAX);
    // Powers of two make changes rare. Each costs a call to the cell.
    const grown = size >= 1 && now >= this.#growAfter ? 2 ** Math.floor(Math.log2(size)) : 0;
    this.size = Math.max(this.minimum, grown);
    return stalled;
  }
}
