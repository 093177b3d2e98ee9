package budget

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// Use is a cell's report on a budget. The figures about waiting jobs are peaks since the last
// report.
type Use struct {
	// Used is Meter.Used plus Kept, the unused units that the cell keeps for its tenants'
	// reservations.
	Used, Kept  int64
	PacePercent int
	// Jobs and Tenants waited for the budget, and the job that is next takes NextUnits.
	Jobs, Tenants, NextUnits int64
	// Weight and Reserved are sums over those tenants. An organization's weight counts once.
	Weight   cell.Weight
	Reserved int64
	// Empty is set by the control plane if the cell has no tenants.
	Empty bool
	// Holders and Stops are for display only. Divide ignores them.
	Holders []Holder
	Stops   []Stop
}

// Holder is one tenant's part of a budget in a cell. Without a tenant it is the total of the rest.
type Holder struct {
	Tenant cell.TenantID
	// Units is the amount held by its running Jobs or, for a rate, started within about the last
	// period.
	Units, Jobs int64
	// Kept is the unused part of its reservation, which other tenants cannot take.
	Kept int64
	// Oldest is the id of its longest-running job, if that is known.
	Oldest string
}

// Part is a cell's part of a budget, as stored in the control plane's log.
type Part struct {
	Cell cell.ID
	// Share is the amount that the cell is told it may use.
	Share int64
	// Held is the amount that no other cell may be given. It exceeds Share while the cell may not
	// have learned of a reduction, or still uses more.
	Held int64
}

// One floorParts-th of a limit is divided equally among all cells, so that the first jobs in a
// quiet cell do not wait for the control plane.
const floorParts = 10

// decay is the factor by which a cell's recent usage decays per division.
const decay = 0.9

// Divider repeatedly divides one budget among cells. Its history only makes shares steadier and
// fairer, so a new Divider is as safe as an old one. The zero value is ready for use.
type Divider struct{ cells map[cell.ID]*history }

// history is a Divider's state for one cell.
type history struct {
	recent float64 // its recent peak usage
	owed   float64 // how far its usage fell below its fair share while jobs waited
}

// bid is the working state of a cell that has reported.
type bid struct {
	*Part
	*history
	Use
	least, wanted, weight float64
	target                int64
}

// Divide returns the next parts, given the current ones. uses holds the reports of the cells that
// have acknowledged the current parts. Any other cell keeps its units, because it may be using
// them. Shares are lowered immediately, but raised only from units that no cell holds.
func (d *Divider) Divide(limit int64, parts []Part, uses map[cell.ID]Use) []Part {
	parts = slices.Clone(parts)
	var bids []*bid
	known := make(map[cell.ID]*history, len(parts))
	open := limit
	for i := range parts {
		p := &parts[i]
		known[p.Cell] = cmp.Or(d.cells[p.Cell], &history{})
		if use, ok := uses[p.Cell]; ok {
			p.Held = max(p.Share, use.Used)
			bids = append(bids, newBid(p, known[p.Cell], use, limit/floorParts/int64(len(parts))))
		} else {
			open -= p.Share
		}
	}

	d.cells = known
	setTargets(max(0, open), bids)
	given := int64(0)
	short := false
	for _, b := range bids {
		given += b.Share
		short = short || (b.Share < b.target && float64(b.Share) < b.wanted)
	}

	if short || given != open { // moving unwanted units would only fill the logs
		approach(limit, parts, bids)
	}

	subtractExcess(limit, parts, uses)
	return parts
}

// approach moves the bids' shares as close to their targets as the free units allow.
func approach(limit int64, parts []Part, bids []*bid) {
	for _, b := range bids {
		b.Share = min(b.Share, b.target)
	}
	free := limit
	for _, p := range parts {
		free -= p.Held
	}
	for _, b := range bids { // those that are owed the most come first
		b.Share = max(b.Share, min(b.target, b.Held+max(0, free)))
		free -= max(0, b.Share-b.Held)
		b.Held = max(b.Held, b.Share)
	}
}

// subtractExcess lowers each share to the part of the limit that the other cells leave. A cell uses
// more than its share after the limit was lowered, or after running jobs moved into it. A silent
// cell's share is lowered too, so that it is right when the cell returns; its Held stays.
func subtractExcess(limit int64, parts []Part, uses map[cell.ID]Use) {
	claim := func(p *Part) int64 {
		if use, answered := uses[p.Cell]; answered {
			return max(p.Share, use.Used)
		}
		return p.Held
	}
	total := int64(0)
	for i := range parts {
		total += claim(&parts[i])
	}

	// Cells with unused units give them up first, which may spare the others.
	for _, unused := range []bool{true, false} {
		for i := range parts {
			p := &parts[i]
			floor, others := int64(0), total-claim(p)
			if unused {
				floor = uses[p.Cell].Used
			}
			if _, answered := uses[p.Cell]; answered || !unused {
				p.Share = min(p.Share, max(floor, limit-others))
				total = others + claim(p)
			}
		}
	}
}

func newBid(p *Part, m *history, use Use, floor int64) *bid {
	m.recent = max(float64(use.Used-use.Kept), m.recent*decay)
	if use.Empty {
		m.recent = 0 // its usage has moved to other cells, and Part.Held covers what it has left
	}

	b := &bid{Part: p, history: m, Use: use, weight: float64(max(1, use.Weight))}
	if use.Tenants == 0 {
		b.weight = float64(cell.WeightDefault)
	}
	// Ask for 1.5 times the recent usage, because jobs arrive unevenly.
	b.wanted = float64(int64(1.5*m.recent+0.5)+use.Kept) + float64(use.Jobs)*float64(use.NextUnits)
	b.least = max(float64(floor), min(b.wanted, float64(use.Reserved)))
	b.wanted = max(b.wanted, b.least)
	return b
}

// setTargets sets the bids' targets, which sum to open, and sorts the bids by the amount owed.
func setTargets(open int64, bids []*bid) {
	fair := fill(float64(open), bids)
	narrow := false
	for i, b := range bids {
		b.owed += fair[i] - float64(b.Used)
		if b.Jobs == 0 {
			b.owed = 0
		} else if fair[i] < float64(b.NextUnits+b.Kept) {
			narrow = true
		}
	}

	slices.SortStableFunc(bids, func(a, b *bid) int { return cmp.Compare(b.owed, a.owed) })
	if narrow {
		takeTurns(open, bids)
	}

	left := open
	for i, share := range fill(float64(open), bids) {
		bids[i].target = min(left, int64(share+1e-6))
		left -= bids[i].target
	}

	// Units left by rounding go first to cells that want more.
	for _, wanting := range []bool{true, false} {
		for _, b := range bids {
			if left > 0 && (!wanting || float64(b.target) < b.wanted) {
				b.target++
				left--
			}
		}
	}
}

// takeTurns handles a budget in which some cell's fair share is smaller than its next job. The
// cells that are owed the most get enough for one job, and the others wait for their turn.
func takeTurns(open int64, bids []*bid) {
	for _, b := range bids {
		b.least, open = float64(b.Kept), open-b.Kept
	}
	for _, b := range bids {
		if b.Jobs > 0 && b.NextUnits <= open {
			b.least += float64(b.NextUnits)
			open -= b.NextUnits
		}
	}
}

// fill returns weighted max-min shares of open, each between its bid's least and wanted. Unwanted
// units are divided equally.
func fill(open float64, bids []*bid) []float64 {
	shares := make([]float64, len(bids))
	at := func(level float64) (sum float64) {
		for i, b := range bids {
			shares[i] = max(b.least, min(b.wanted, level*b.weight))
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

	sum := at(high)
	for i := range shares {
		if sum > open {
			shares[i] *= open / sum
		} else {
			shares[i] += (open - sum) / float64(len(bids))
		}
	}
	return shares
}
