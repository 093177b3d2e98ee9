package copies

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/hours"
)

// Index finds copies by their cell and hour.
type Index map[cellHour][]Copy

type cellHour struct {
	cell cell.ID
	hour cell.Instant
}

// Add adds copies.
func (x Index) Add(all ...Copy) {
	for _, c := range all {
		key := cellHour{c.Cell, c.Hour}
		x[key] = append(x[key], c)
	}
}

// Covers reports whether the index has all the usage of a group of one cell's hour. It may lack up
// to [hours.GapMax] of idle time, because an open hour's record grows all the time.
func (x Index) Covers(group []Copy) bool {
	has, wants := total(x[cellHour{group[0].Cell, group[0].Hour}]), total(group)
	return has.Jobs >= wants.Jobs && has.Used >= wants.Used &&
		has.Recorded+hours.GapMax >= wants.Recorded
}

func total(group []Copy) (sum Copy) {
	for _, c := range Best(group) {
		sum.Jobs += c.Jobs
		sum.Used += c.Used
		sum.Recorded += c.Recorded
	}
	return sum
}

// Originals is what is known about the cells' own records. The zero value knows nothing.
type Originals struct {
	// Listed has the records that the cells' replicas have just offered.
	Listed Index
	// Retiring lists the cells without tenants, which can be deleted at any time.
	Retiring []cell.ID
	// Complete is set if every cell has responded, so that Listed lacks no record.
	Complete bool
}

// Divide sorts groups by the harm of evicting them, and otherwise keeps their order. No cell is
// known to have the sole hours. The urgent ones are open, or are about to lose their cell.
func (o Originals) Divide(now cell.Instant, groups [][]Copy) (sole, urgent, replaceable [][]Copy) {
	for _, group := range groups {
		first := group[0]
		switch listed := len(o.Listed[cellHour{first.Cell, first.Hour}]) > 0; {
		case !listed || !o.Listed.Covers(group):
			sole = append(sole, group)
		case !first.Closed(now) || slices.Contains(o.Retiring, first.Cell):
			urgent = append(urgent, group)
		default:
			replaceable = append(replaceable, group)
		}
	}
	return sole, urgent, replaceable
}
