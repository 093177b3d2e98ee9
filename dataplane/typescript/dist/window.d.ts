/** Its size is as many jobs as the worker gets through within the horizon. */
export declare class Window {
    #private;
    readonly slots: number;
    readonly minimum: number;
    private readonly horizon;
    size: number;
    constructor(slots: number, minimum: number, horizon: number);
    /**
     * Takes each change in the leases that are held, and in those that run or wait for a slot.
     * Returns whether the jobs beyond the minimum must go back to the cell.
     */
    observe(now: number, held: number, active: number): boolean;
}
