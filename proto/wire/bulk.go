package wire

import (
	"cmp"
	"slices"
	"strings"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// WholeRate is the rate_share_ppm of a cell that has all of a cross-tenant operation's rate.
const WholeRate = 1_000_000

// BulkPart returns one tenant's bulk operation in the form that [MergeBulks] adds up.
func BulkPart(tenant string, b *pb.Bulk) *pb.ClusterBulk {
	part := &pb.ClusterBulk{Bulk: b, Tenants: 1}
	if !b.GetAllTenants() {
		part.Tenant = tenant
	}
	if b.GetEndTime() == nil {
		part.TenantsUnfinished = 1
	}
	if b.GetWaiting() != nil {
		part.TenantsWaiting = 1
	}
	return part
}

// MergeBulks adds up the parts of each cross-tenant operation, and returns the unfinished
// operations first and then the newest. Its results can be merged again. It modifies its input.
func MergeBulks(parts []*pb.ClusterBulk) []*pb.ClusterBulk {
	var all []*pb.ClusterBulk
	sums := map[[2]string]*pb.ClusterBulk{}
	for _, part := range parts {
		name := [2]string{part.GetTenant(), part.GetBulk().GetId()}
		switch sum := sums[name]; {
		case part.GetBulk() == nil:
		case sum == nil:
			sums[name], all = part, append(all, part)
		case part.GetTenant() == "": // otherwise a migrating tenant's operation was seen twice
			addBulk(sum, part)
		}
	}

	slices.SortFunc(all, func(a, b *pb.ClusterBulk) int {
		return cmp.Or(
			cmp.Compare(min(b.GetTenantsUnfinished(), 1), min(a.GetTenantsUnfinished(), 1)),
			b.GetBulk().GetStartTime().AsTime().Compare(a.GetBulk().GetStartTime().AsTime()),
			strings.Compare(a.GetBulk().GetId(), b.GetBulk().GetId()),
			strings.Compare(a.GetTenant(), b.GetTenant()))
	})
	return all
}

func addBulk(sum, part *pb.ClusterBulk) {
	sum.Tenants += part.GetTenants()
	sum.TenantsUnfinished += part.GetTenantsUnfinished()
	sum.TenantsWaiting += part.GetTenantsWaiting()
	s, p := sum.GetBulk(), part.GetBulk()
	s.Matched, s.Changed = s.GetMatched()+p.GetMatched(), s.GetChanged()+p.GetChanged()
	s.Passed, s.Refused = s.GetPassed()+p.GetPassed(), s.GetRefused()+p.GetRefused()
	s.Refusal, s.StoppedBy = cmp.Or(s.GetRefusal(), p.GetRefusal()),
		cmp.Or(s.GetStoppedBy(), p.GetStoppedBy())

	if f := s.GetSpec().GetFilter(); f != nil { // each part has only its tenant's jobs
		ids := slices.Concat(f.GetJobIds(), p.GetSpec().GetFilter().GetJobIds())
		slices.Sort(ids)
		f.JobIds = slices.Compact(ids)
	}

	if p.GetStartTime().AsTime().Before(s.GetStartTime().AsTime()) {
		s.StartTime = p.GetStartTime()
	}
	if p.GetEndTime().AsTime().After(s.GetEndTime().AsTime()) {
		s.EndTime = p.GetEndTime()
	}

	s.Waiting = cmp.Or(s.GetWaiting(),
		p.GetWaiting())
	if sum.GetTenantsWaiting() < sum.GetTenantsUnfinished() {
		s.Waiting = nil
	}

	switch {
	case sum.GetTenantsUnfinished() > 0:
		s.EndTime = nil
		if s.GetState() != p.GetState() {
			s.State = pb.BulkState_BULK_STATE_RUNNING
		}
	case s.GetStoppedBy() != "":
		s.State = pb.BulkState_BULK_STATE_STOPPED
	}
}
