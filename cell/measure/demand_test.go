package measure

import (
	"math"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// demandAfter gives a tenant a lane, and returns the class's total demand after the next round.
func (f *fakeLeader) demandAfter(
	id cell.TenantID, s LaneSample, d time.Duration,
) (sum OperationDemand) {
	f.lanes[id] = s
	f.c.Watch(batch(id))
	f.pass(d)
	for _, op := range f.c.Demand()[1].Operations {
		sum.Reserved += op.Reserved
		sum.Shared += op.Shared
		sum.Peak += op.Peak
	}
	return sum
}

func TestPeakOfSmallTenantsFades(t *testing.T) {
	f := newLeader(nil)
	f.slots = 100
	f.demandAfter("acme", LaneSample{Running: 8}, time.Second)
	if got := f.demandAfter("acme", LaneSample{}, 2*time.Minute); got.Peak != 7 || got.Shared != 0 {
		t.Errorf("the demand is %+v, want only a peak of 7", got)
	}
}

func TestGradualFloodLeavesNoPeak(t *testing.T) {
	f := newLeader(nil)
	f.slots = 100
	for range 3 {
		f.demandAfter("acme", LaneSample{Running: 3}, time.Minute)
	}
	got := f.demandAfter("acme", LaneSample{}, time.Second)
	for jobs := range int64(12) {
		got = f.demandAfter("flood",
			LaneSample{Running: jobs, RunningFor: 5 * time.Second}, time.Second)
	}
	if math.Round(got.Peak) != 3 {
		t.Errorf("the peak is %.1f, want acme's 3", got.Peak)
	}
}

func TestOrganizationReservationCoversItsTenants(t *testing.T) {
	f := newLeader(nil)
	s := LaneSample{Running: 5, Organization: &tenancy.OrganizationPolicy{
		Organization: "group", Weight: cell.WeightDefault,
		Reservation: [2]cell.Rate{0, 6 * cell.Unit},
	}}
	f.demandAfter("acme", s, time.Second)
	if got := f.demandAfter("globex", s, time.Second); got.Reserved != 6 || got.Shared != 4 {
		t.Errorf("the demand is %+v, want 6 reserved and 4 shared slots", got)
	}
}
