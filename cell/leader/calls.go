package leader

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// Each kind of call has a step that seals it, which callSealer.seal selects, and a step that
// delivers its results, which callSealer.settle selects. leader_rounds.go decides how much of an
// entry each call gets.

// callSealer turns one call into facts, and the results of those facts into its response. It passes
// the calls of workers, budgets and migrations on to their parts.
type callSealer struct {
	core       *core
	admission  *admission
	workforce  *workforce
	budgets    *budgetShares
	migrations *migrations

	wokenUnique map[cell.JobID]struct{} // see noteWoken

	reviews  []laneReview          // see calls_restore.go
	reviewed map[cell.TenantID]int // counts each tenant's reviews
}

// sealResult is a call's progress in the entry being sealed.
type sealResult uint8

const (
	sealed   sealResult = iota // the call is completely sealed
	partly                     // the call used up its share of the entry
	deferred                   // its next item conflicts with this entry and must wait
)

// seal adds a call to the entry, up to part bytes.
func (cs *callSealer) seal(c *Call, part int) sealResult {
	switch {
	case c.Submit != nil:
		return cs.sealSubmit(c, c.Submit, part)
	case c.Report != nil:
		return cs.workforce.sealReport(c, c.Report, part)
	case c.Poll != nil:
		cs.workforce.openPoll(c, c.Poll)
		return sealed
	case c.Watch != nil:
		cs.workforce.shared.openWatch(c, c.Watch)
		return sealed
	case c.Cancel != nil:
		return cs.core.finishSealed(c, cs.cancel(c.Cancel, ref{call: c}))
	case c.Retry != nil:
		return cs.core.finishSealed(c, cs.retry(c.Retry, ref{call: c}))
	case c.Bulk != nil:
		return cs.sealBulk(c, c.Bulk, part)
	case c.Change != nil:
		return cs.sealChange(c, c.Change)
	case c.Link != nil:
		return cs.sealLink(c, c.Link)
	case c.Budgets != nil:
		return cs.budgets.seal(c, c.Budgets)
	case c.Policy != nil:
		return cs.sealPolicy(c, c.Policy, part)
	default:
		panic("leader: a call that asks for nothing")
	}
}

// settle delivers one fact's result to its call. It returns an error if the state rejected a
// fact that the leader had checked, which means that the leader's view was wrong.
func (cs *callSealer) settle(f *flight, fact int, result *engine.Result) error {
	r := f.refs[fact]
	if r.lease != nil {
		return cs.workforce.granted(r, result)
	}
	c := r.call
	if c == nil {
		return result.Err
	}

	c.pending--
	switch {
	case c.Submit != nil:
		return cs.settleSubmit(c, r.item, result, f.ahead > 0)
	case c.Report != nil:
		if r.item != extensionItem {
			c.Report.Results[r.item] = *result // finished with the entry's answers
		}
		return result.Err
	case c.Cancel != nil:
		c.Cancel.Result = *result
		cs.core.finish(c)
		return nil
	case c.Retry != nil:
		c.Retry.Result = *result
		cs.settleRetry(result)
		cs.core.finish(c)
		return nil
	case c.Bulk != nil:
		cs.settleBulk(c, r.item, result)
		return nil
	case c.Change != nil:
		return cs.settleChange(c, r.item, result)
	case c.Link != nil:
		return cs.settleLink(c, r.item, result)
	case c.Budgets != nil:
		return cs.budgets.settle(c, r.item, result)
	case c.Policy != nil:
		return cs.settlePolicy(c, r.item, result)
	default:
		return cs.migrations.settle(c, result)
	}
}
