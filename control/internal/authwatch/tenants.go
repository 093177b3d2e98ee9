package authwatch

import (
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// lockedOutMin keeps one customer's forgotten script from being "most tenants" at night.
const lockedOutMin = 2

// lockedOutTenants returns a problem if most of the tenants that try to submit cannot, because
// their own or their organizations' keys are rejected. Otherwise it returns nil.
func (w *Watch) lockedOutTenants(now cell.Instant, v state.View) *pb.Problem {
	lockedOut, served := w.divideTenants(now, v)
	if len(lockedOut) < lockedOutMin || len(lockedOut) <= served {
		return nil
	}

	calls, since, severity := int64(0), now, problem.Warning
	for _, id := range slices.Compact(slices.Sorted(maps.Values(lockedOut))) {
		calls, since = calls+w.rejected[id].calls, min(since, w.rejected[id].first)

		// A revocation is deliberate, and the operator cannot stop a former customer's script.
		if w.rejected[id].reason != revoked {
			severity = problem.Critical
		}
	}
	if calls < callsMin {
		return nil
	}

	tenants := slices.Sorted(maps.Keys(lockedOut))
	p := &pb.Problem{
		Kind: problem.RejectedKeys, Severity: severity, Name: problem.TenantKeys,
		Count: int64(len(tenants)), Tenants: int64(len(tenants)),
		Total: int64(len(tenants) + served), StartTime: wire.Time(since),
	}
	for _, tenant := range tenants[:min(len(tenants), problem.SubjectsMax)] {
		id := lockedOut[tenant]
		p.Subjects = append(p.Subjects, &pb.ProblemSubject{
			Tenant: string(tenant), KeyId: string(id), Count: 1,
			Detail: "API key " + string(id) + " of " + string(tenant) + " " + w.rejected[id].text(),
		})
	}
	return p
}

// divideTenants returns the rejected key of each tenant that cannot submit, and counts the tenants
// that can. A tenant that also submits with a valid key is served.
func (w *Watch) divideTenants(
	now cell.Instant, v state.View,
) (lockedOut map[cell.TenantID]command.KeyID, served int) {
	lockedOut, failing := map[cell.TenantID]command.KeyID{}, map[command.KeyID]bool{}
	for id, r := range w.rejected { // order-free: a tenant's newest key has the highest id
		if k, ok := v.Key(id); ok && !ofPlatform(k) && within(recent, r.submit, now) {
			failing[id] = true
			lockedOut[k.Tenant] = max(lockedOut[k.Tenant], id)
		}
	}
	if len(failing) == 0 {
		return nil, 0
	}

	// An organization's key has no tenant. It locks out those that last submitted with it.
	delete(lockedOut, "")
	for tenant, s := range w.submitted { // order-free: each tenant is looked at alone
		if failing[s.key] {
			if _, exists := v.Tenant(tenant); exists {
				lockedOut[tenant] = s.key
			}
		} else if within(recent, s.at, now) {
			delete(lockedOut, tenant)
			served++
		}
	}
	return lockedOut, served
}
