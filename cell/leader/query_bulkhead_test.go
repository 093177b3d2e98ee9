package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// newQuietScene returns a cell that has run for a minute, with the given part of its jobs for sms.
func newQuietScene(t *testing.T, load, smsPart float64) *blameScene {
	t.Helper()
	s := &blameScene{incident: newCell(t, 1), accounts: map[cell.TenantID][]cause.Diagnosis{}}
	s.load = load
	s.smsPart = smsPart
	s.slower = map[cell.Operation]float64{}
	s.addTenants(func() (cell.Weight, float64) { return cell.WeightDefault, 1 })
	s.pass(time.Minute)
	return s
}

// wantLimited checks what the waiting jobs of sms and their tenants are told.
func (s *blameScene) wantLimited(want cause.Reason) {
	s.t.Helper()
	q, waiting := s.lead.Query(), 0
	for _, p := range s.order {
		j := s.state.Job(p.id)
		if j == nil || j.State != engine.Ready || j.Spec.Operation != "sms" {
			continue
		}

		waiting++
		if x, _ := q.Explain(s.now, p.tenant, p.id); x.Reason != want ||
			!strings.HasPrefix(x.Message, "operation sms is limited") ||
			!strings.Contains(x.Message, "exempt_operations") {
			s.t.Fatalf("%s waits because of %v: %s", p.name, x.Reason, x.Message)
		}
		if _, stalled := q.Stalled(s.now, j.Lane.Tenant); stalled {
			s.t.Fatalf("%s is reported as stalled", p.tenant)
		}

		m := q.Measures(s.now)
		standing, _ := m.Standing(j.Lane.ID)
		if a := standing.Account(); standing.Overdue > 0 && (a.Cause != want || a.Operation != "sms") {
			s.t.Fatal(s.describe(p.tenant, a))
		}
		status, _ := m.StatusOf(p.tenant)
		if status == measure.Flooding || status == measure.SelfDelayed {
			s.t.Fatalf("%s has the status %v", p.tenant, status)
		}
	}

	if waiting == 0 {
		s.t.Error("no job of sms waits")
	}
}

func (s *blameScene) slotsWanted() float64 {
	return float64(s.lead.Query().Measures(s.now).Summary().Classes[s.lane.Class.Index()].SlotsWanted)
}

func TestAHungOperationIsNamedAndNoTenantIsBlamed(t *testing.T) {
	// The other jobs must fit the slots that are left, or they would justify more workers.
	s := newQuietScene(t, 0.3, 0.2)
	s.hangProvider(nil)
	s.watchFor(300)
	s.wantLimited(cause.OperationHangs)
	if age := s.lead.admission.queueAge(s.now); age > incidentWithin {
		t.Errorf("the limited backlog counts as an overload of %v", age)
	}
	if wanted := s.slotsWanted(); wanted > s.slots+s.slots/2 {
		t.Errorf("the cell has %v slots, and asks for %v", s.slots, wanted)
	}

	s.speedUp("sms")
	s.cancelRunning("", "sms")
	s.watchFor(60)
	if len(s.accusations) > 0 {
		t.Error(s.accusations[0])
	}
}

func TestABackfillIsNamedAndStillAsksForWorkers(t *testing.T) {
	s := newQuietScene(t, 0.4, 0)
	for i := range 200 {
		id := cell.TenantID(fmt.Sprint("backfill", i))
		policy := tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault}
		s.tenant(policy)
		s.runFor(time.Millisecond)
		s.sendJobs(&stream{policy: policy, spec: engine.Spec{Operation: "sms"}}, 3, 5*time.Second)
	}
	s.pass(time.Minute)

	s.wantLimited(cause.OperationFloods)
	if wanted := s.slotsWanted(); wanted < 2*s.slots {
		t.Errorf("the cell has %v slots, and asks for only %v", s.slots, wanted)
	}
}
