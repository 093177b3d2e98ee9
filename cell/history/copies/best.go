package copies

import (
	"cmp"
	"slices"
	"time"
)

// Group returns the distinct copies of each cell's hours, ordered by hour and then by cell.
func Group(all []Copy) (groups [][]Copy) {
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b Copy) int {
		return cmp.Or(cmp.Compare(a.Hour, b.Hour), cmp.Compare(a.Cell, b.Cell))
	})

	for _, c := range all {
		last := len(groups) - 1
		switch {
		case last < 0 || groups[last][0].Hour != c.Hour || groups[last][0].Cell != c.Cell:
			groups = append(groups, []Copy{c})
		case !slices.Contains(groups[last], c):
			groups[last] = append(groups[last], c)
		}
	}
	return groups
}

// chain is a series of copies that do not overlap.
type chain struct {
	copies []Copy
	// score is compared element by element.
	score [8]int64
}

func (ch chain) extend(c Copy) chain {
	count := func(set bool) int64 {
		if set {
			return 1
		}
		return 0
	}
	gains := [len(ch.score)]int64{
		c.Jobs, int64(c.Used), int64(c.Recorded), int64(c.Down), count(!c.Evicted),
		count(c.Shared) + count(c.Opens), int64(c.End.Sub(c.Begin)), 1,
	}

	for i, gain := range gains {
		ch.score[i] += gain
	}
	ch.copies = append(slices.Clip(ch.copies), c)
	return ch
}

func (ch chain) beats(other chain) bool { return slices.Compare(ch.score[:], other.score[:]) > 0 }

// Best returns the copies of one cell's hour that have the most jobs, then the most usage, and then
// the most time, without overlapping. The oldest comes first. The result does not depend on the
// order of the group, so all agents with the same copies report the same.
func Best(group []Copy) []Copy {
	group = slices.Clone(group)
	slices.SortFunc(group, func(a, b Copy) int {
		if a.End != b.End {
			return cmp.Compare(a.End, b.End)
		}
		return cmp.Compare(a.Name(), b.Name())
	})

	var top chain
	chains := make([]chain, len(group)) // the best that ends with each copy
	for i, c := range group {
		var before chain
		for j := range i {
			if group[j].End < c.Begin && chains[j].beats(before) {
				before = chains[j]
			}
		}

		chains[i] = before.extend(c)
		if chains[i].beats(top) {
			top = chains[i]
		}
	}
	return top.copies
}

// StaysShared reports whether a copy in the group shows that the cell had only shared workers until
// the hour's end. Pinned workers that arrive later then do not change how that hour is billed.
func StaysShared(group []Copy) bool {
	return slices.ContainsFunc(group, func(c Copy) bool {
		return c.Shared && c.End.Sub(c.Hour) >= time.Hour
	})
}
