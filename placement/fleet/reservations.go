package fleet

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// ShortagePrefix begins the text of every [Shortage].
const ShortagePrefix = "the workers cannot keep this reservation"

// Reservation is a number of slots that any of the given cells may have to supply.
type Reservation struct {
	Cells []cell.ID
	Slots float64
}

// Shortage is a group of cells whose workers cannot keep all of a class's reservations at once.
type Shortage struct {
	Cells    []cell.ID
	Class    cell.Class
	Reserved float64
	// Slots counts all of the cells' workers, and ClassSlots is the class's nominal part of them.
	ClassSlots, Slots float64
}

func (s Shortage) String() string {
	const namedMax = 4

	where := fmt.Sprintf("%d cells", len(s.Cells))
	if len(s.Cells) <= namedMax {
		names := make([]string, len(s.Cells))
		for i, id := range s.Cells {
			names[i] = string(id)
		}
		where = strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s: tenants and organizations reserve %.6g slots for %v jobs in %s, but that "+
		"class has %.0f of the %.0f slots there; add workers or reserve less",
		ShortagePrefix, s.Reserved, s.Class, where, s.ClassSlots, s.Slots)
}

// Shortage returns the largest shortage in a class that affects one of the given cells. It returns
// false if there is none. Cells without workers have none, because those may be about to start.
func (f *Fleet) Shortage(class cell.Class, cells []cell.ID, all []Reservation) (Shortage, bool) {
	var worst Shortage
	for _, group := range f.groupsAround(cells) {
		// Spare pinned slots are of no use to the other cells, and would hide their shortage.
		needy := slices.DeleteFunc(slices.Clone(group), func(c *cellState) bool {
			own := c.classShare(class) * float64(c.pinnedSlots())
			return own > 0 && reservedIn([]cell.ID{c.ID}, all) <= own
		})

		for _, members := range [][]*cellState{group, needy} {
			s := f.supply(class, members)
			s.Reserved = reservedIn(s.Cells, all)
			affects := slices.ContainsFunc(cells, func(id cell.ID) bool {
				return slices.Contains(s.Cells, id)
			})
			if affects && s.Slots > 0 && s.missing() > worst.missing()+epsilon {
				worst = s
			}
		}
	}
	return worst, worst.Cells != nil
}

func (s Shortage) missing() float64 { return s.Reserved - s.ClassSlots }

// groupsAround returns the groups of cells that may run short together: each of the given cells, the
// cells of each pool, and all that are linked to the given cells by workers.
func (f *Fleet) groupsAround(cells []cell.ID) (groups [][]*cellState) {
	var linked []*cellState
	for _, c := range f.cells {
		if slices.Contains(cells, c.ID) {
			groups, linked = append(groups, []*cellState{c}), append(linked, c)
		}
	}

	for pools := slices.Clone(f.pools); ; {
		i := slices.IndexFunc(pools, func(p *pool) bool { return p.servesAny(linked) })
		if i < 0 {
			return append(groups, linked)
		}

		var served []*cellState
		for _, s := range pools[i].shares {
			served = append(served, s.cell)
			if !slices.Contains(linked, s.cell) {
				linked = append(linked, s.cell)
			}
		}
		groups, pools = append(groups, served), slices.Delete(pools, i, i+1)
	}
}

func (p *pool) servesAny(cells []*cellState) bool {
	serves := func(c *cellState) bool { return p.share(c.ID) != nil }
	return p.workers > 0 && slices.ContainsFunc(cells, serves)
}

// supply counts the slots of the workers that may serve any of the cells.
func (f *Fleet) supply(class cell.Class, cells []*cellState) Shortage {
	s, share := Shortage{Class: class}, 0.0
	for _, c := range cells {
		s.Cells = append(s.Cells, c.ID)
		s.Slots += float64(c.pinnedSlots())
		share = max(share, c.classShare(class))
	}
	slices.Sort(s.Cells)

	for _, p := range f.pools {
		if p.servesAny(cells) {
			s.Slots += p.slots
		}
	}
	s.ClassSlots = math.Round(share * s.Slots)
	return s
}

// classShare returns a class's nominal part of the cell's slots, or 1 if the cell has not said.
func (c *cellState) classShare(class cell.Class) float64 {
	batch := c.usage().BatchShare
	if class == cell.ClassBatch && batch > 0 {
		return batch
	}
	return 1 - batch
}

// reservedIn adds up the reservations that only the given cells can supply.
func reservedIn(cells []cell.ID, all []Reservation) (slots float64) {
	outside := func(id cell.ID) bool { return !slices.Contains(cells, id) }
	for _, r := range all {
		if len(r.Cells) > 0 && !slices.ContainsFunc(r.Cells, outside) {
			slots += r.Slots
		}
	}
	return slots
}
