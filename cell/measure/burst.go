package measure

// burst tells a flood from a shortage of workers, by how the jobs of a backlog have arrived. The
// zero value has no backlog.
//
// A flow is allowed 32 slots, or twice its steady load. That covers 32 jobs at once, and jobs that
// arrive no faster than 32 slots would run them, however long they then wait. The allowance shrinks
// in proportion to a larger burst: 64 jobs get 16 slots, and 1,000 jobs get one. A sharp threshold
// would let one more job take away all of a customer's workers.
type burst struct {
	// jobs would be waiting if the flow had all of its allowance.
	jobs float32
	// peak is their greatest number in the present backlog. Otherwise a flood's last jobs would
	// buy workers.
	peak float32
}

func fullAllowance(steady float32) float32 { return steadyMax * max(steady, steadySlotsMin) }

// observe adds a round, which lasted as long as the given number of runs.
func (b *burst) observe(arrived, runs float32, ready int64, steady float32) {
	b.jobs = max(0, min(float32(ready), b.jobs+arrived-runs*fullAllowance(steady)))
	b.peak = max(b.peak, b.jobs)
	if ready == 0 {
		b.peak = 0
	}
}

// allowance returns the slots that the flow may ask for while it has a backlog, and whether a
// burst has reduced them.
func (b *burst) allowance(steady float32) (slots float64, floods bool) {
	full := fullAllowance(steady)
	return float64(full * full / max(full, b.peak)), b.peak > full
}
