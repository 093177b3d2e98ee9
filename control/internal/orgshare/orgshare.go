// Package orgshare divides an organization's limit and reservations among the cells that have its
// tenants. Start with [Divider.Divide], which applies the allocator of package budget to each of
// the three amounts.
//
// Invariants: the shares that cells may be enforcing add up to at most the organization's amounts,
// even if messages are late or lost. A share is raised only by what other cells have confirmed
// giving up, or up to what its running jobs take anyway. Shares do not expire, so a silent cell
// keeps its own. An organization in one cell has its whole amounts there and needs no further
// divisions.
//
// The package is pure and not safe for concurrent use.
package orgshare

import (
	"cmp"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/lib/arith"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Amounts holds a limit, and then the reservations by cell.Class.Index, in micro-units.
type Amounts [3]int64

// AmountsOf returns an organization's limit and reservations.
func AmountsOf(p tenancy.OrganizationPolicy) Amounts {
	return Amounts{int64(p.Limit), int64(p.Reservation[0]), int64(p.Reservation[1])}
}

// Division records which cells hold an organization's amounts. It is immutable.
type Division struct {
	// Total is the divided amount. The organization's policy may have changed since.
	Total Amounts
	Parts []Part // ordered by cell
}

// Part is one cell's part of a division. See [budget.Part].
type Part struct {
	Cell        cell.ID
	Share, Held Amounts
}

// First returns the first division of an organization, in equal parts. cells must be sorted. It
// returns nil if there is nothing to divide, or no cell.
func First(p tenancy.OrganizationPolicy, cells []cell.ID) *Division {
	if AmountsOf(p) == (Amounts{}) || len(cells) == 0 {
		return nil
	}
	d := &Division{}
	for _, id := range cells {
		d.Parts = append(d.Parts, Part{Cell: id})
	}
	return d.adjusted(AmountsOf(p))
}

// Spans reports whether several cells have a part. d may be nil.
func (d *Division) Spans() bool { return d != nil && len(d.Parts) > 1 }

// Cells returns the cells that have a part. d may be nil.
func (d *Division) Cells() (ids []cell.ID) {
	if d != nil {
		for _, p := range d.Parts {
			ids = append(ids, p.Cell)
		}
	}
	return ids
}

// PolicyIn returns p with a cell's share. A cell without a part has a share of nothing. d may be
// nil.
func (d *Division) PolicyIn(p tenancy.OrganizationPolicy, id cell.ID) tenancy.OrganizationPolicy {
	if d == nil || AmountsOf(p) == (Amounts{}) || (len(d.Parts) == 1 && d.Parts[0].Cell == id) {
		return p
	}
	p.Divided = true
	if i := slices.IndexFunc(d.Parts, func(p Part) bool { return p.Cell == id }); i >= 0 {
		amounts := d.adjusted(AmountsOf(p)).Parts[i].Share
		p.Share = tenancy.OrganizationShare{
			Limit:       cell.Rate(amounts[0]),
			Reservation: [2]cell.Rate{cell.Rate(amounts[1]), cell.Rate(amounts[2])},
		}
	}
	return p
}

// adjusted returns a copy of d for another total. A lowered amount scales the shares at once, and a
// new one is split equally. A raised one waits for the next division, unless one cell has it all.
func (d *Division) adjusted(total Amounts) *Division {
	next := &Division{Total: total, Parts: slices.Clone(d.Parts)}
	for i := range next.Parts {
		p := &next.Parts[i]
		for k, now := range total {
			switch was := d.Total[k]; {
			case was == 0 || now == 0 || len(d.Parts) == 1:
				p.Share[k] = now / int64(len(d.Parts))
				p.Held[k] = p.Share[k]
			case now < was:
				p.Share[k] = arith.MulDiv(p.Share[k], now, was)
			}
		}
	}
	return next
}

// Valid reports whether d has parts, in order, whose shares are within the total.
func (d *Division) Valid() bool {
	left := d.Total
	for i, p := range d.Parts {
		for k, share := range p.Share {
			if share < 0 || share > min(left[k], p.Held[k]) {
				return false
			}
			left[k] -= share
		}
		if i > 0 && d.Parts[i-1].Cell >= p.Cell {
			return false
		}
	}
	return len(d.Parts) > 0
}

// Input is the current situation of one organization.
type Input struct {
	Policy tenancy.OrganizationPolicy
	// Members lists, in order, the cells that have or are about to receive one of its tenants.
	Members []cell.ID
	// Uses holds the reports of the cells that have confirmed the policy's current epoch.
	Uses map[cell.ID]tenancy.OrganizationUse
	// Gone reports whether a cell will never run a job again.
	Gone func(cell.ID) bool
}

// Divider repeatedly divides one organization. As with [budget.Divider], a new one is as safe as an
// old one. The zero value is ready for use.
type Divider struct {
	amounts [len(Amounts{})]budget.Divider
}

// Divide returns the next division, which is d itself if no change is worth a log entry. Both may
// be nil.
func (divider *Divider) Divide(d *Division, in Input) *Division {
	total := AmountsOf(in.Policy)
	if d == nil || total == (Amounts{}) {
		return First(in.Policy, in.Members)
	}
	if !d.Spans() && (len(in.Members) == 0 || slices.Equal(in.Members, d.Cells())) {
		return d
	}

	next := d.adjusted(total)
	next.setCells(in)
	switch len(next.Parts) {
	case 0:
		return nil
	case 1:
		return next.adjusted(total)
	}

	for k := range total {
		if total[k] > 0 {
			divider.divideAmount(k, next, in)
		}
	}

	if next.near(d) {
		return d
	}
	return next
}

// setCells adds the new members with nothing. A former member's share becomes nothing, and its part
// is dropped once it has confirmed that.
func (d *Division) setCells(in Input) {
	d.Parts = slices.DeleteFunc(d.Parts, func(p Part) bool {
		_, confirmed := in.Uses[p.Cell]
		return in.Gone(p.Cell) ||
			(confirmed && p.Share == Amounts{} && !slices.Contains(in.Members, p.Cell))
	})

	for i := range d.Parts {
		if !slices.Contains(in.Members, d.Parts[i].Cell) {
			d.Parts[i].Share = Amounts{}
		}
	}

	for _, id := range in.Members {
		at, found := slices.BinarySearchFunc(d.Parts, id,
			func(p Part, id cell.ID) int { return cmp.Compare(p.Cell, id) })
		if !found && !in.Gone(id) {
			d.Parts = slices.Insert(d.Parts, at, Part{Cell: id})
		}
	}
}

func (divider *Divider) divideAmount(k int, d *Division, in Input) {
	parts, uses := make([]budget.Part, len(d.Parts)), map[cell.ID]budget.Use{}
	for i, p := range d.Parts {
		parts[i] = budget.Part{Cell: p.Cell, Share: p.Share[k], Held: p.Held[k]}
		if use, ok := in.Uses[p.Cell]; ok && slices.Contains(in.Members, p.Cell) {
			uses[p.Cell] = budgetUse(k, use, d.Total[k])
		}
	}

	amount := budget.Division{Limit: d.Total[k], Parts: parts, Uses: uses}
	divided, _ := divider.amounts[k].Divide(budget.Interval, []budget.Division{amount})
	for i, p := range divided[0] {
		d.Parts[i].Share[k], d.Parts[i].Held[k] = p.Share, p.Held
	}
}

// budgetUse states a cell's demand for an amount as jobs of one unit each.
//
// A cell repays what it uses above its share of the limit by starting no jobs, so that use is not
// also withheld from the other cells. Only the overrun of running jobs is, since nothing stops it.
func budgetUse(k int, use tenancy.OrganizationUse, total int64) budget.Use {
	if k == 0 {
		overrun := min(total, int64(use.Overrun))
		return budget.Use{
			Used: overrun, Reserved: max(overrun, int64(use.Reserved[0]+use.Reserved[1])),
			Jobs: min(total, int64(use.Wanted.Limit)), NextUnits: 1,
		}
	}
	own := min(total, int64(use.Reserved[k-1]))
	return budget.Use{
		Used: own, Kept: own, Reserved: own,
		Jobs: max(0, min(total, int64(use.Wanted.Reservation[k-1]))-own), NextUnits: 1,
	}
}

// changeMin is the inverse of the smallest part of an amount that a division moves.
const changeMin = 100

// near reports whether d has the same total and cells as old, and about the same shares.
func (d *Division) near(old *Division) bool {
	if d.Total != old.Total || !slices.Equal(d.Cells(), old.Cells()) {
		return false
	}

	for k, total := range d.Total {
		moved := int64(0)
		for i, p := range d.Parts {
			was := old.Parts[i].Share[k]
			if (was == 0) != (p.Share[k] == 0) {
				return false
			}
			moved += max(p.Share[k]-was, was-p.Share[k])
		}

		if moved > total/changeMin {
			return false
		}
	}
	return true
}
