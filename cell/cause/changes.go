package cause

// This file draws conclusions from what has changed among a pool's operations and workers.

// Changes holds those facts. Amounts are the slots that jobs hold now.
type Changes struct {
	// Slower is held by operations whose jobs take longer or fail more often than usual, and Hung by
	// those whose jobs have stopped finishing while more of them wait. Untimed is held by operations
	// whose usual run time was lost with the previous leader.
	Slower, Hung, Untimed float64
	// Failing is set if many attempts of several tenants fail, whose retries look like demand.
	Failing bool

	// Limited is the limited operation with the most slots, and LimitedHeld is their number.
	Limited     Bulkhead
	LimitedHeld float64

	// Worker is the faulty worker with the most slots. WorkersHeld covers all faulty workers, and those
	// that are only suspected.
	Worker      string
	WorkerFails bool // it is not slow or stuck
	WorkersHeld float64
	// SmallHeld is held on the workers that are slow without being faulty.
	SmallHeld float64
}

// large reports whether some slots are enough of those in use to explain a shortage.
func (v *Verdict) large(slots float64) bool { return slots > 0 && slots >= slowPartMax*v.held }

func (v *Verdict) hangs() bool { return v.large(v.pool.Changes.Hung) }

func (v *Verdict) runsAsUsual() bool {
	c := &v.pool.Changes
	return !v.large(c.Slower) && !c.Failing
}

// full reports whether about all slots that a lane can use are busy or held. Another cell's
// backlog takes whatever this cell leaves.
func (v *Verdict) full(l *Lane) bool {
	taken := v.held + float64(v.pool.Held.Total())
	return taken >= usableSlots*usableSlots*l.Reach*v.pool.Slots || v.pool.Flooded != "" ||
		l.Was.Cause == TooFewWorkers
}

// crowdedByLimited reports whether an operation took many slots before it was limited.
func (v *Verdict) crowdedByLimited() bool { return v.large(v.pool.Changes.LimitedHeld) }

// HoldsUp reports whether faulty or suspected workers take much of some slots.
func (c *Changes) HoldsUp(slots float64) bool {
	return c.WorkersHeld > 0 && c.WorkersHeld >= lostMax*slots
}

func (v *Verdict) workerHoldsUp() bool { return v.pool.Changes.HoldsUp(v.held) }

// mayRunOnSmallMachines reports whether chance explains a lane's longer runs, because the slots that
// it holds beyond its share could all be on slow machines.
func (v *Verdict) mayRunOnSmallMachines(l *Lane) bool {
	small := v.pool.Changes.SmallHeld
	return small > 0 && l.held() <= l.Share+small && v.grewWithOthers(l)
}

// accountOfWorker names the faulty worker. A suspicion only rules out the other causes.
func (v *Verdict) accountOfWorker() Account {
	if v.pool.Changes.Worker == "" {
		return Of(Unexplained)
	}
	return Account{Cause: FaultyWorker, Worker: v.pool.Changes.Worker}
}
