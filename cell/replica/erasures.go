package replica

import (
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// erasures tracks which deletions require the replica's files to be rewritten: those of tenants
// that had more than settings in the restored snapshot or in an entry since. It is not replicated.
// The log accounts for the files that this replica has not seen.
type erasures struct {
	state *engine.State
	// withData only grows, so a reused id counts like its predecessor.
	withData map[cell.TenantID]struct{}
	// unknown is set by a fact that noteFact does not list. Every tenant then counts as having data.
	unknown bool
	last    uint64
}

func newErasures(restored *engine.State) erasures {
	e := erasures{state: restored, withData: map[cell.TenantID]struct{}{}}
	for _, t := range restored.Tenants() {
		if stateHasData(t) || policyHasData(&t.Policy) {
			e.mark(t.Policy.Tenant)
		}
	}
	return e
}

// stateHasData reports whether a tenant has records, or what jobs and migrations leave behind.
func stateHasData(t *engine.Tenant) bool {
	for range t.Estimates {
		return true
	}
	for range t.Spending {
		return true
	}
	for _, c := range cell.Classes() {
		if l := t.Lane(c); l.Left() > 0 || l.Charged != 0 || l.Mode != cell.ModeOpen || l.Epoch != 0 {
			return true
		}
	}
	return t.Usage != nil
}

// policyHasData reports whether a policy has an encryption key or the payloads of schedules.
func policyHasData(p *tenancy.TenantPolicy) bool { return p.DataKey != "" || p.PlanSchedules != "" }

func (e *erasures) mark(id cell.TenantID) {
	if _, marked := e.withData[id]; !marked {
		// The id may share the bytes of a whole entry.
		e.withData[cell.TenantID(strings.Clone(string(id)))] = struct{}{}
	}
}

// note records an applied entry, and the tenants that it has closed, wiped or reopened.
func (e *erasures) note(index uint64, entry *engine.Entry, changed []cell.TenantID) {
	for _, f := range entry.Facts {
		e.noteFact(f)
	}

	for _, id := range changed {
		_, hadData := e.withData[id]
		if (hadData || e.unknown) && e.state.Tenant(id).Lane(cell.ClassBatch).Erased() {
			e.last = index
		}
	}
}

// noteFact marks the tenant whose data a fact has put in the log, even if the state rejected it.
func (e *erasures) noteFact(f engine.Fact) {
	switch f := f.(type) {
	case *engine.SubmitFact:
		e.mark(f.Tenant)
	case *engine.ObjectFact:
		e.mark(f.Lane.Tenant)
	case *engine.BatchFact:
		e.mark(f.Lane.Tenant)
	case *engine.StageFact:
		e.mark(f.Lane.Tenant)
	case *engine.ImportFact:
		e.mark(f.Lane.Tenant)
	case *engine.BudgetStopFact:
		e.mark(f.Tenant)
	case *engine.PolicyFact:
		if policyHasData(&f.Policy) {
			e.mark(f.Policy.Tenant)
		}
	case *engine.GrantFact, *engine.OutcomeFact, *engine.ChargeFact, *engine.SpendFact,
		*engine.CheckpointFact, *engine.LogFact, *engine.PostFact, *engine.CancelFact,
		*engine.RetryFact, *engine.RunNowFact, *engine.PriorityFact, *engine.DeleteFact,
		*engine.StartFact, *engine.UseFact:
		// These name a job, whose arrival has marked its tenant.
	case *engine.LimitsFact, *engine.BudgetsFact, *engine.OrganizationFact, *engine.TrackFact,
		*engine.ModeFact, *engine.ProveFact, *engine.EraseFact, *engine.WipeFact:
		// These have no data of a tenant.
	default:
		e.unknown = true
	}
}

// LastErasure returns the last entry that closed or wiped a deleted tenant which had data, or 0.
func (r *Replica) LastErasure() uint64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.erasures.last
}
