package cause

import (
	"cmp"
	"slices"
	"time"
)

// clearMin is the part of the time beyond the target that makes one side clearly responsible.
const clearMin = 2.0 / 3

// Part is the time that one cause has added to a wait, or to many. Field names are stored.
type Part struct {
	Cause   Reason
	Seconds float64
}

// Parts divides a time among causes, the largest first. It is never modified.
type Parts []Part

// Plus returns the sum of ps and a multiple of other parts.
func (ps Parts) Plus(other Parts, times float64) Parts {
	sum := slices.Clone(ps)
	for _, p := range other {
		p.Seconds *= times
		if i := slices.IndexFunc(sum, func(x Part) bool { return x.Cause == p.Cause }); i >= 0 {
			sum[i].Seconds += p.Seconds
		} else if p.Seconds > 0 {
			sum = append(sum, p)
		}
	}
	slices.SortStableFunc(sum, func(a, b Part) int { return cmp.Compare(b.Seconds, a.Seconds) })
	return sum
}

// Total returns the whole time in seconds.
func (ps Parts) Total() float64 { return ps.sum(func(Reason) bool { return true }) }

func (ps Parts) sum(counts func(Reason) bool) (seconds float64) {
	for _, p := range ps {
		if counts(p.Cause) {
			seconds += p.Seconds
		}
	}
	return seconds
}

// Known returns stored parts, with the causes of a later release as Unknown.
func (ps Parts) Known() Parts {
	return ps.renamed(func(r Reason) Reason { return Numbered(uint32(r)) })
}

// Measured returns the parts under their [Reason.Measured].
func (ps Parts) Measured() Parts { return ps.renamed(Reason.Measured) }

func (ps Parts) renamed(rename func(Reason) Reason) Parts {
	all := slices.Clone(ps)
	for i, p := range all {
		all[i].Cause = rename(p.Cause)
	}
	return Parts(nil).Plus(all, 1)
}

// scaled returns the same division of another time.
func (ps Parts) scaled(seconds float64) Parts {
	if total := ps.Total(); total > 0 {
		return Parts(nil).Plus(ps, seconds/total)
	}
	return nil
}

// Beyond divides the time by which a wait exceeds its target. An outage or a pause has added all of
// its time, so it is counted first. The other causes share the rest.
//
// Suppose that the target is 60 s, and that a job waited 50 s for a worker and 20 s behind its
// tenant's jobs. It is 10 s late, and would have been on time without the outage.
func (ps Parts) Beyond(target time.Duration) Parts {
	excess := ps.Total() - target.Seconds()
	rest := slices.DeleteFunc(slices.Clone(ps), func(p Part) bool { return p.Cause.interrupts() })
	first := slices.DeleteFunc(slices.Clone(ps), func(p Part) bool { return !p.Cause.interrupts() })

	added := min(excess, first.Total())
	return first.scaled(added).Plus(rest.scaled(excess-added), 1)
}

// Main returns the largest cause on the side that has most of the time: the tenant's, or the other.
func (ps Parts) Main() Reason { return ps.largest(2*ps.sum(Reason.tenants) > ps.Total()) }

// Charged returns the cause for a report that has room for only one. It is the tenant's only if the
// tenant clearly has most of the time.
func (ps Parts) Charged() Reason {
	return ps.largest(ps.sum(Reason.tenants) >= clearMin*ps.Total())
}

func (ps Parts) largest(tenants bool) Reason {
	for _, p := range ps {
		if p.Cause.tenants() == tenants {
			return p.Cause
		}
	}
	return Unknown
}

// Responsible returns the party of the main cause, and the largest other party unless the first one
// clearly has most of the time.
func (ps Parts) Responsible() []Party {
	if len(ps) == 0 {
		return nil
	}

	first := ps.Main().Row().Party
	if ps.sum(func(r Reason) bool { return r.Row().Party == first }) >= clearMin*ps.Total() {
		return []Party{first}
	}
	next := slices.IndexFunc(ps, func(p Part) bool { return p.Cause.Row().Party != first })
	return []Party{first, ps[next].Cause.Row().Party}
}

// Charges is what a lane's ledgers have recorded in a period. Field names are stored.
type Charges struct {
	// Wait divides the longest wait that any of the period's rounds has seen.
	Wait Parts
	// Ended divides the time beyond the target of all late waits that have ended, and Overdue that
	// of the oldest job in the period's last round with late jobs. It stands for all overdue ones.
	Ended, Overdue Parts
}

// Add appends a later period.
func (c *Charges) Add(later Charges) {
	if later.Wait.Total() >= c.Wait.Total() {
		c.Wait = later.Wait
	}
	c.Ended, c.Overdue = c.Ended.Plus(later.Ended, 1), later.Overdue
}

// Beyond divides the time beyond the target of all late jobs, of which some are still overdue.
func (c *Charges) Beyond(overdue int64) Parts { return c.Ended.Plus(c.Overdue, float64(overdue)) }
