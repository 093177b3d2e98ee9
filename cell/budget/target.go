package budget

import (
	"cmp"
	"slices"
)

const (
	// One floorParts-th of a limit is divided equally among all cells, so that the first jobs in a
	// quiet cell do not wait for the control plane.
	floorParts = 10
	// While jobs wait, one marginParts-th of a limit may stay idle for jobs that have yet to arrive.
	marginParts = 12
	// Jobs that need several budgets ask for one growthParts-th more than they use.
	growthParts = 4
)

// usual returns 1.5 times the recent usage, because jobs arrive unevenly, and the kept units.
func (b *bid) usual() int64 { return int64(1.5*b.recent+0.5) + b.Kept }

// backlog returns the units that the waiting jobs need, up to the limit.
func (b *bid) backlog() int64 {
	return int64(min(float64(b.Jobs)*float64(b.NextUnits), float64(b.offer.Limit)))
}

// step returns the units by which a share must rise to start another job.
func (b *bid) step() int64 {
	if !b.queued {
		return 1
	}
	return max(1, cmp.Or(b.AloneUnits, b.NextUnits))
}

// demand returns the units that a cell has recently used, and those that its waiting jobs add.
func (b *bid) demand() int64 {
	units := b.Kept + int64(b.recent)
	switch {
	case b.alone:
		units += b.backlog()
	case b.tightest:
		// Another budget may soon be the tighter one, so the share grows only as it is used.
		units += min(b.backlog(), int64(b.recent)/growthParts+b.NextUnits)
	case b.queued:
		units += min(b.backlog(), int64(b.recent)/growthParts)
	}
	return max(units, b.least)
}

// setTargets sets the bids' targets, which sum to open, and sorts the bids by their places.
func (o *offer) setTargets() {
	slices.SortStableFunc(o.bids, func(a, b *bid) int { return cmp.Compare(a.place, b.place) })
	o.setWanted()

	left := o.open
	for i, share := range fill(float64(o.open), o.bids) {
		b := o.bids[i]
		b.target = min(left, int64(share+1e-6))
		b.target -= max(0, b.target-b.least) % b.step() // another cell may be able to use these
		left -= b.target
	}

	// Units left by rounding go first to cells that want more.
	for _, b := range o.bids {
		if b.target < b.wanted && b.step() <= left {
			b.target, left = b.target+b.step(), left-b.step()
		}
	}
	for i, b := range o.bids {
		others := int64(len(o.bids) - 1 - i)
		rest := (left + others) / (1 + others)
		b.target, left = b.target+rest, left-rest
	}
}

// setWanted gives each bid its demand, and a margin up to the floor or its usual usage. The margins
// shrink if the budget is too small for them all.
func (o *offer) setWanted() {
	floor := o.Limit / floorParts / int64(max(1, len(o.Parts)))
	margin := func(b *bid) int64 { return max(0, max(floor, b.usual())-b.demand()) }

	demands, margins, step := int64(0), int64(0), int64(1)
	for _, b := range o.bids {
		demands, margins, step = demands+b.demand(), margins+margin(b), max(step, b.step())
	}

	// A fraction of a job's units would cost the waiting cell a whole job.
	idleMax := max(0, min(o.room, o.Limit/marginParts)) / step * step
	affordable := min(1, float64(max(o.open-demands, idleMax))/float64(max(1, margins)))
	if o.blind {
		affordable = 1 // only its margin keeps a cell's share while its jobs wait for another budget
	}
	for _, b := range o.bids {
		b.wanted = b.demand() + int64(affordable*float64(margin(b)))
		b.least = max(b.least, min(floor, b.wanted, max(0, o.room)/int64(len(o.bids))))
	}
}

// fill returns weighted max-min shares of open, each between its bid's least and wanted.
//
// Unwanted units are divided equally. If jobs with several budgets wait, their cells get them all,
// because such a cell notices that it lacks one budget only after it has received the others.
func fill(open float64, bids []*bid) []float64 {
	shares := make([]float64, len(bids))
	at := func(level float64) (sum float64) {
		for i, b := range bids {
			shares[i] = max(float64(b.least), min(float64(b.wanted), level*b.weight))
			sum += shares[i]
		}
		return sum
	}
	low, high := 0.0, open // weights are at least 1
	for range 100 {
		if level := (low + high) / 2; at(level) < open {
			low = level
		} else {
			high = level
		}
	}

	joint := 0
	for _, b := range bids {
		if b.joint {
			joint++
		}
	}

	sum := at(high)
	for i, b := range bids {
		switch {
		case sum > open:
			shares[i] *= open / sum
		case b.joint || joint == 0:
			shares[i] += (open - sum) / float64(cmp.Or(joint, len(bids)))
		}
	}
	return shares
}
