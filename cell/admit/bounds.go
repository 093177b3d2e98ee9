package admit

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Sizes holds the values that a tenant's size limits apply to. A value of 0 is within any limit.
type Sizes struct {
	Jobs, Bytes, Keys int64 // totals of one lane
	Payload           int64 // one job's payload size in bytes
}

// Standings pairs the sizes with the policy's limits. A limit of 0 is none.
func (s Sizes) Standings(p *tenancy.TenantPolicy) [4]Standing {
	of := func(l tenancy.Limit, unit tenancy.QuotaUnit, used, bound int64) Standing {
		action := actionOf(p.Terms.Observes(l), tenancy.OverflowRefuse)
		return Standing{Limit: l, Action: action, Unit: unit, Used: used, Bound: bound}
	}
	return [...]Standing{
		of(tenancy.LimitBacklogJobs, tenancy.QuotaJobs, s.Jobs, p.BacklogJobsMax),
		of(tenancy.LimitBacklogBytes, tenancy.QuotaBytes, s.Bytes, p.BacklogBytesMax),
		of(tenancy.LimitKeys, tenancy.QuotaJobs, s.Keys, p.Terms.Of(tenancy.TermKeysMax)),
		of(tenancy.LimitPayloadBytes, tenancy.QuotaBytes, s.Payload, p.Terms.Of(tenancy.TermPayloadBytesMax)),
	}
}

// Check appends to hits the policy's limits that the sizes exceed.
func (s Sizes) Check(hits []Hit, p *tenancy.TenantPolicy) []Hit {
	for _, st := range s.Standings(p) {
		if st.Bound != 0 && st.Used > st.Bound {
			hits = append(hits, Hit{Action: st.Action, Err: &cell.LimitError{
				Limit: st.Limit.String(), Scope: cell.ScopeLane, Value: st.Used, Bound: st.Bound,
				Remedy: "stay below the limit, or ask an operator to raise it",
			}})
		}
	}
	return hits
}

// Enforced returns the limit to enforce, given the tenant's and the server's. An observed tenant
// limit rejects nothing that the server's would accept, and some limit always applies.
func Enforced(terms *tenancy.Terms, l tenancy.Limit, own, server int64) int64 {
	if own == 0 || terms.Observes(l) {
		return max(own, server)
	}
	return own
}
