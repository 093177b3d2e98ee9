package wire

import (
	"cmp"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// PolicyMessage returns the wire form of p. [ParsePolicy] is its exact inverse.
func PolicyMessage(p tenancy.TenantPolicy) *pb.TenantPromise {
	m := &pb.TenantPromise{
		Tenant: string(p.Tenant), Organization: string(p.Organization), Weight: int64(p.Weight),
		ReservationInteractive: int64(p.Reservation[0]), ReservationBatch: int64(p.Reservation[1]),
		Limit: int64(p.Limit), CreditMax: int64(p.Credit.Max), CreditRefill: int64(p.Credit.Refill),
		CreditExtra: int64(p.Credit.Extra), RunningMax: p.RunningMax, StartsJobs: p.Starts.Jobs,
		BacklogJobsMax: p.BacklogJobsMax, BacklogBytesMax: p.BacklogBytesMax, Epoch: uint64(p.Epoch),
		Groups: p.Groups, Terms: p.Terms.ByName(), Quotas: p.Quotas.Texts(), DataKey: string(p.DataKey),
		QuotaResets: string(p.QuotaResets), PlanJoined: int64(p.PlanJoined),
		Plan: string(p.Plan), PredecessorEpoch: uint64(p.PredecessorEpoch),
		RestoreSaved: int64(p.Restore.Saved), RestoreAt: int64(p.Restore.At),
	}
	for _, t := range p.TextSettings() {
		SetText(m, t, *t.Value)
	}

	if p.PlanSchedules != "" {
		m.PlanSchedules = []byte(p.PlanSchedules)
	}
	if p.Starts.Per != 0 {
		m.StartsPer = durationpb.New(p.Starts.Per)
	}

	for pause := range p.Pauses.All() {
		m.Pauses = append(m.Pauses, PauseMessage(pause))
	}
	return m
}

// PauseMessage returns a pause in the API's form, which uses the same class numbers.
func PauseMessage(p tenancy.Pause) *pb.TenantPause {
	return &pb.TenantPause{
		Class: pb.Class(p.Class), Operation: string(p.Operation), Refuse: p.Refuse,
		PauseTime: timestamppb.New(p.Since.Time()), AllTenants: p.AllTenants, Hold: p.Hold,
	}
}

// PauseOf reverses [PauseMessage]. It does not validate m.
func PauseOf(m *pb.TenantPause) tenancy.Pause {
	return tenancy.Pause{
		Class: cell.Class(m.GetClass()), Operation: cell.Operation(m.GetOperation()),
		Refuse: m.GetRefuse(), Hold: m.GetHold(),
		Since: cell.InstantOf(m.GetPauseTime().AsTime()), AllTenants: m.GetAllTenants(),
	}
}

// ParsePolicy returns the policy in m. It returns a *[cell.FieldError] for a term, quota or pause
// that this release does not know and so could not enforce.
func ParsePolicy(field string, m *pb.TenantPromise) (tenancy.TenantPolicy, error) {
	terms, badTerm := tenancy.ParseTerms(field+".terms", m.GetTerms())
	pauses, badPause := parsePauses(field+".pauses", m.GetPauses())
	quotas, badQuota := tenancy.ParseQuotas(field+".quotas", m.GetQuotas())
	p := tenancy.TenantPolicy{
		Tenant: cell.TenantID(m.GetTenant()), Organization: cell.OrganizationID(m.GetOrganization()),
		Weight: cell.Weight(m.GetWeight()), Limit: cell.Rate(m.GetLimit()),
		Reservation: [2]cell.Rate{
			cell.Rate(m.GetReservationInteractive()), cell.Rate(m.GetReservationBatch()),
		},
		Credit: tenancy.Credit{
			Max: cell.Cost(m.GetCreditMax()), Refill: cell.Rate(m.GetCreditRefill()),
			Extra: cell.Rate(m.GetCreditExtra()),
		},
		RunningMax:     m.GetRunningMax(),
		Starts:         tenancy.StartRate{Jobs: m.GetStartsJobs(), Per: m.GetStartsPer().AsDuration()},
		BacklogJobsMax: m.GetBacklogJobsMax(), BacklogBytesMax: m.GetBacklogBytesMax(),
		Groups: m.GetGroups(), Epoch: cell.Epoch(m.GetEpoch()), Terms: terms.Onto(tenancy.Terms{}),
		Pauses: pauses, Quotas: quotas, DataKey: tenancy.DataKey(m.GetDataKey()),
		QuotaResets: tenancy.QuotaResets(m.GetQuotaResets()),
		Plan:        tenancy.PlanID(m.GetPlan()), PredecessorEpoch: cell.Epoch(m.GetPredecessorEpoch()),
		PlanJoined:    cell.Instant(m.GetPlanJoined()),
		PlanSchedules: tenancy.PlanSchedules(m.GetPlanSchedules()),
		Restore: tenancy.Restore{
			Saved: cell.Instant(m.GetRestoreSaved()), At: cell.Instant(m.GetRestoreAt()),
		},
	}
	for _, t := range p.TextSettings() {
		*t.Value = Text(m, t)
	}
	return p, cmp.Or(badTerm, badPause, badQuota)
}

func parsePauses(field string, ms []*pb.TenantPause) (tenancy.Pauses, error) {
	list := make([]tenancy.Pause, len(ms))
	for i, m := range ms {
		if _, known := pb.Class_name[int32(m.GetClass())]; !known {
			return "", cell.Invalidf(field,
				"run the same release on the control plane and the cell",
				"has the unknown class %d", m.GetClass())
		}
		list[i] = PauseOf(m)
	}
	return tenancy.NewPauses(field, list)
}

// OrganizationShareMessage returns a share of an organization in the API's form.
func OrganizationShareMessage(s tenancy.OrganizationShare) *pb.OrganizationShare {
	return &pb.OrganizationShare{
		Limit: int64(s.Limit), ReservationInteractive: int64(s.Reservation[0]),
		ReservationBatch: int64(s.Reservation[1]),
	}
}

// ParseOrganizationShare is the inverse of [OrganizationShareMessage]. m may be nil.
func ParseOrganizationShare(m *pb.OrganizationShare) tenancy.OrganizationShare {
	return tenancy.OrganizationShare{
		Limit: cell.Rate(m.GetLimit()), Reservation: [2]cell.Rate{
			cell.Rate(m.GetReservationInteractive()), cell.Rate(m.GetReservationBatch()),
		},
	}
}
