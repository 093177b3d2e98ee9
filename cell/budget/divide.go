package budget

import (
	"cmp"
	"math"
	"slices"
	"time"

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
	// Joint has the units of the waiting jobs that need several shared budgets, once for each set
	// of budgets. AloneUnits has those of the smallest waiting job that needs only this one, or 0.
	Joint      []Needs
	AloneUnits int64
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

// Division is one budget before it is divided again.
type Division struct {
	Budget cell.BudgetID
	Limit  int64
	Parts  []Part
	// Uses holds the reports of the cells that have acknowledged Parts. Any other cell keeps its
	// units, because it may be using them.
	Uses map[cell.ID]Use
}

const (
	// Interval is the usual time between two divisions.
	Interval = time.Second
	// handoverInterval replaces it while a cell waits for over a handoverParts-th of a limit. The
	// units that another cell gives up are idle from their release until the next division.
	handoverInterval = 200 * time.Millisecond
	handoverParts    = 10
	// handoverMax is the wait after which the idle time that Interval adds no longer matters.
	handoverMax = 10 * time.Second
)

// decay is the factor by which a cell's recent usage and weight decay in a second.
const decay = 0.9

// Divider repeatedly divides budgets among cells. It divides them together, because a job may need
// several. Its history only makes shares steadier and fairer, so a new Divider is as safe as an old
// one. The zero value is ready for use.
type Divider struct {
	history map[partKey]*history
	line    line
}

type partKey struct {
	budget cell.BudgetID
	cell   cell.ID
}

// history is a Divider's state for one cell's part of one budget.
type history struct {
	// These are recent peaks. A cell reports its weight only while jobs wait, and would otherwise
	// lose the share that has just ended their wait.
	recent, recentWeight float64
	// awaited is how long the cell last waited for units that were due to it. If short is set, it
	// is still waiting.
	awaited time.Duration
	short   bool
	// unused is how long it has had a share that its jobs neither used nor waited for.
	unused time.Duration
	// claimed has the units of its largest waiting job. Less usage than that is not that job's.
	claimed int64
}

// offer is the working state of one budget.
type offer struct {
	Division
	bids []*bid
	open int64 // the units that no silent cell keeps
	room int64 // the part of open that is in no bid's least
	// blind is set if some waiting jobs may need this budget without saying so.
	blind bool
}

// lacksNeeds reports whether jobs wait in a cell of 0.18.0, which does not say what else they need.
func (o *offer) lacksNeeds() bool {
	return slices.ContainsFunc(o.bids, func(b *bid) bool {
		return b.Jobs > 0 && b.AloneUnits == 0 && len(b.Joint) == 0
	})
}

// bid is the working state of a cell that has reported.
type bid struct {
	*Part
	*history
	Use
	offer *offer

	least, wanted, target int64
	weight                float64
	// place is that of its first wait that has a turn, or notInLine. See [line].
	place int
	// Each of these is true of some wait that has a turn and needs this budget.
	queued   bool // its jobs are queued here
	tightest bool // they are queued nowhere else
	alone    bool // they need no other budget
	joint    bool // they need several
}

// Divide returns the next parts of each budget, and when to divide again. elapsed is the time since
// the last call. Shares are lowered immediately, but raised only from units that no cell holds.
func (d *Divider) Divide(elapsed time.Duration, divisions []Division) ([][]Part, time.Duration) {
	offers := make([]*offer, len(divisions))
	known := make(map[partKey]*history, len(d.history))
	bids := make(map[partKey]*bid, len(d.history))
	for i, division := range divisions {
		o := &offer{Division: division, open: division.Limit}
		offers[i], o.Parts = o, slices.Clone(o.Parts)
		for k := range o.Parts {
			key := partKey{o.Budget, o.Parts[k].Cell}
			known[key] = cmp.Or(d.history[key], &history{})
			if b := o.addBid(&o.Parts[k], known[key], elapsed); b != nil {
				bids[key] = b
			}
		}
		o.open = max(0, o.open)
		o.room += o.open
	}

	d.history = known
	d.line.giveTurns(elapsed, offers, bids)

	blind := len(offers) > 1 && slices.ContainsFunc(offers, (*offer).lacksNeeds)
	parts, next := make([][]Part, len(offers)), Interval
	for i, o := range offers {
		o.blind = blind
		o.divide()
		if o.awaitsHandover() {
			next = handoverInterval
		}
		parts[i] = o.Parts
	}
	return parts, next
}

// addBid returns the bid of a cell, or nil if the cell is silent.
func (o *offer) addBid(p *Part, h *history, elapsed time.Duration) *bid {
	use, answered := o.Uses[p.Cell]
	if !answered {
		o.open -= p.Share
		return nil
	}

	h.observe(elapsed, p.Share, use)
	p.Held = max(p.Share, use.Used)
	b := &bid{Part: p, history: h, Use: use, offer: o, place: notInLine}
	b.weight = max(1, h.recentWeight)
	if use.Tenants == 0 {
		b.weight = max(b.weight, float64(cell.WeightDefault))
	}

	b.least = max(use.Kept, min(b.usual()+b.backlog(), use.Reserved))
	o.bids, o.room = append(o.bids, b), o.room-b.least
	return b
}

func (h *history) observe(elapsed time.Duration, share int64, use Use) {
	// Usage beyond the share is only what remains of a larger share.
	used := min(use.Used, share) - use.Kept
	fade := math.Pow(decay, elapsed.Seconds())
	h.recent = max(float64(used), h.recent*fade)
	h.recentWeight = max(float64(use.Weight), h.recentWeight*fade)
	if use.Empty {
		h.recent = 0 // its usage has moved to other cells, and Part.Held covers what it has left
	}

	if h.short {
		h.awaited += elapsed
	}
	if job := max(1, h.claimed); use.Used-use.Kept >= job || (use.Jobs > 0 && use.NextUnits >= job) {
		h.unused = 0
	} else if share > use.Kept {
		h.unused += elapsed
	}
	h.claimed = 0
}

// lacks reports whether a cell wants more of its target than it has.
func (b *bid) lacks() bool { return b.Share < b.target && (b.joint || b.Share < b.wanted) }

func (o *offer) divide() {
	o.setTargets()
	given := int64(0)
	for _, b := range o.bids {
		given += b.Share
	}

	// Moving unwanted units would only fill the logs.
	if given != o.open || slices.ContainsFunc(o.bids, (*bid).lacks) {
		approach(o.Limit, o.Parts, o.bids)
	}
	subtractExcess(o.Limit, o.Parts, o.Uses)

	for _, b := range o.bids {
		short := b.place != notInLine && b.lacks()
		if short && !b.short {
			b.awaited = 0
		}
		b.short = short
	}
}

// awaitsHandover reports whether waiting jobs are about to get a noticeable part of the budget.
func (o *offer) awaitsHandover() bool {
	due := int64(0)
	for _, b := range o.bids {
		if b.short && b.awaited < handoverMax {
			due += b.target - b.Share
		}
	}
	return due > o.Limit/handoverParts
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
	for _, b := range bids { // in the order of the line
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
