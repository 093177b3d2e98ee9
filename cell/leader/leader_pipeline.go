package leader

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
)

// flight is an entry that is sealed but not yet applied.
type flight struct {
	entry  *engine.Entry
	refs   []ref   // one for each fact
	answer []*Call // other than those that a fact finishes
	// ahead counts the entries in a row, this one included, that were sealed ahead.
	ahead int
	// full is set if the entry is full and no entry has been sealed after it yet.
	full bool
}

// InFlight reports whether a sealed entry has been neither applied nor abandoned.
func (l *Leader) InFlight() bool { return l.inFlight > 0 }

// pushFlight makes the draft the latest entry in flight.
func (l *Leader) pushFlight() (*engine.Entry, []*Call) {
	d, f := &l.core.draft, &l.flights[l.inFlight]
	l.inFlight++
	f.entry, f.ahead = d.entry, d.ahead
	f.full = l.full() || d.grants >= l.core.grantsPerEntry()
	f.refs, d.refs = d.refs, f.refs
	f.answer, d.answer = d.answer, f.answer
	return d.entry, d.done
}

// popFlight takes the oldest entry out of flight. It stays valid until the next one is sealed.
func (l *Leader) popFlight() *flight {
	if l.inFlight == 0 {
		panic("leader: nothing is in flight")
	}
	l.inFlight--
	l.flights[0], l.flights[1] = l.flights[1], l.flights[0]
	return &l.flights[1]
}

// Behind reports whether SealAhead is worth calling once only the latest entry is in flight. It is
// not if that entry had space left, because waiting calls can share the next sync.
func (l *Leader) Behind() bool {
	if l.inFlight == 0 {
		return false
	}
	f := &l.flights[l.inFlight-1]
	return f.full && f.ahead < l.core.cfg.EntriesAheadMax
}

// SealAhead is like Seal while exactly one entry is in flight, so that the log syncs one entry
// while the leader builds another. It takes only calls that can be checked without that entry's
// result: plain submissions, reports on live leases, and the grants that they permit. Any other
// call ends the pipeline. The next Seal handles it, along with all timed work.
func (l *Leader) SealAhead(now cell.Instant, seed uint64) (*engine.Entry, []*Call) {
	if l.inFlight != 1 || !l.Behind() {
		return nil, nil
	}

	before := &l.flights[0]
	before.full = false
	if !before.plain() || l.migrations.pending() || slices.ContainsFunc(l.queue, l.dependent) {
		return nil, nil
	}

	d := &l.core.draft
	d.reset(now, max(now, before.entry.Time), seed)
	d.ahead = before.ahead + 1
	l.carry(before.entry)
	l.passTime(now)
	l.sealCalls()
	l.workforce.grant()
	l.accounts.sealCharged()

	if d.entry.Empty() {
		// Reports whose outcomes are all in that entry
		before.answer = append(before.answer, d.answer...)
		return nil, d.done
	}
	return l.pushFlight()
}

// plain reports whether carry can account for all of the entry's effects.
func (f *flight) plain() bool {
	for i, fact := range f.entry.Facts {
		switch c := f.refs[i].call; fact := fact.(type) {
		case *engine.SubmitFact:
			if c == nil || c.Submit == nil || !plainJob(&fact.Spec) {
				return false
			}
		case *engine.OutcomeFact:
			if c == nil || fact.Wait != nil { // without a call, it is a lost lease
				return false
			}
		case *engine.GrantFact:
			if c == nil { // the leader's own fact: a resumed lease
				return false
			}
		case *engine.ChargeFact, *engine.SpendFact, *engine.UseFact, *engine.BudgetStopFact,
			*engine.LogFact:
		default:
			return false
		}
	}
	return true
}

// plainJob reports whether accepting a job changes nothing for any other job.
func plainJob(s *engine.Spec) bool { return s.Links == nil && len(s.Keys) == 0 }

// dependent reports whether the answer to a call may depend on the result of the entry in flight.
func (l *Leader) dependent(c *Call) bool {
	switch {
	case c.Submit != nil:
		for i := c.Submit.next; i < len(c.Submit.Items); i++ {
			if !plainJob(&c.Submit.Items[i].Spec) {
				return true
			}
		}
		t := l.core.state.Tenant(c.tenant())
		return t != nil && admit.Metered(&t.Policy) // outcomes change its usage
	case c.Report != nil:
		return l.workforce.reportDependent(c.Report) || l.workforce.outcomes.countsUse(c.Report)
	default:
		return true
	}
}

// carry seeds the draft with the jobs, keys and capacity that the entry in flight takes. That entry
// also counts against its tenants' shares, so a flood cannot fill both entries while others wait.
func (l *Leader) carry(e *engine.Entry) {
	d := &l.core.draft
	for _, fact := range e.Facts {
		switch f := fact.(type) {
		case *engine.SubmitFact:
			d.claim(f.ID)
			lane := l.core.laneState(cell.Lane{Tenant: f.Tenant, Class: f.Class})
			l.calls.reserve(lane, f, growthOf(&f.Spec))
			d.parts[f.Tenant] += submitBytes(f)
		case *engine.OutcomeFact:
			d.claim(f.ID)
		case *engine.GrantFact:
			d.claim(f.ID)
		}
	}
}
