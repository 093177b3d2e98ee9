package contract_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/history/hours"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/internal/contract"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// month has 6 batch slots reserved, and 10 jobs on time in each hour.
func month() *contract.Facts {
	f := &contract.Facts{Price: 40_000, Cell: state.Cell{ID: "cell-a"}}
	f.Tenant.Policy = tenancy.TenantPolicy{Tenant: "acme", Reservation: [2]cell.Rate{0, 6e6}}
	f.Setup = &pb.CellSetup{Classes: []*pb.ClassSetup{{Slots: 9}, {Slots: 6}}}
	for n := range 720 {
		f.Now = cell.Instant(time.Duration(480_000+n) * time.Hour)
		f.Hours = append(f.Hours, hours.Hour{
			Start: f.Now, Outcomes: [2]hours.Outcome{1: hours.Kept},
			Lanes: [2]hours.Lane{
				1: {Waits: hours.Waits{OnTime: 10}, Reserved: 6 * costing.SlotHour},
			},
		})
	}
	return f
}

func miss(h *hours.Hour, w hours.Waits, v cause.Diagnosis) {
	h.Outcomes[1], h.Lanes[1].Waits, h.Lanes[1].Diagnosis = hours.Missed, w, v
}

func TestAMonth(t *testing.T) {
	f := month()
	miss(&f.Hours[5], hours.Waits{Overdue: 20, Short: true}, cause.Diagnosis{Cause: cause.Fault})
	miss(&f.Hours[6], hours.Waits{Late: 20, Short: true}, cause.Diagnosis{Cause: cause.Fault})
	miss(&f.Hours[719], hours.Waits{Overdue: 10}, cause.Diagnosis{Cause: cause.OwnVolume})
	f.Hours[8].Lanes[1].Used, f.Hours[9].Lanes[1].Used = costing.SlotHour, 220*costing.SlotHour
	c := contract.Write(f)
	got := fmt.Sprintln(c.Headline, c.Lead, c.Mark, c.Promises[2].Hours.Kept, c.Cost.TotalMicros,
		len(c.Days), c.Days[0].Late, c.Missed[0].Whose)
	const want = "Your SLOs were met in 717 of the last 720 hours. " +
		"7,170 of 7,200 batch jobs started on time (99.5 %). " +
		"2 missed hours were mainly caused by us. 1 missed hour was mainly yours. " +
		"The SLO is missed so far this hour: 10 of 10 batch jobs late 718 181360000 30 20 Yours\n"
	if got != want {
		t.Errorf("\n got %s want %s", got, want)
	}
}

func TestReportNamesNoOtherTenant(t *testing.T) {
	f := month()
	f.Neighbours.Add(&tenancy.TenantPolicy{Tenant: "globex"})
	f.Tenant.Rules.Apart = "globex-rivals"
	for c := range cause.Count {
		miss(&f.Hours[c], hours.Waits{Late: 1},
			cause.Diagnosis{Cause: cause.Reason(c), Neighbour: "globex"})
	}

	c := contract.Write(f)
	if strings.Contains(c.String(), "globex") {
		t.Errorf("the report reads %v", c)
	}
	for _, m := range c.Missed {
		if m.Text == "" {
			t.Errorf("the cause %s has no sentence", m.Cause)
		}
	}
}

func TestOnlyARejectionIsBlamedOnAProvider(t *testing.T) {
	for r := range cause.Reason(cause.Count) {
		f := month()
		miss(&f.Hours[0], hours.Waits{Late: 10}, cause.Diagnosis{Cause: r})
		if lead := contract.Write(f).Lead; strings.Contains(lead, "provider") != (r == cause.Throttled) {
			t.Errorf("for %v, the report says: %s", r, lead)
		}
	}
}

func TestItAdmits(t *testing.T) {
	for text, change := range map[string]func(*contract.Facts){
		"719 of 719 recorded hours; 1 more is unknown": func(f *contract.Facts) {
			f.Hours[0].Outcomes[0] = hours.Unknown
		},
		"currently has fewer batch slots than are reserved": func(f *contract.Facts) {
			f.Neighbours.Add(&tenancy.TenantPolicy{Reservation: [2]cell.Rate{0, 1}})
		},
		"reject nothing: quota": func(f *contract.Facts) {
			f.Tenant.Policy.Terms.Set(tenancy.TermObserve, 1<<tenancy.LimitQuota)
		},
		"residency=eu, which takes effect once you are migrated": func(f *contract.Facts) {
			f.Tenant.Rules.Require = []placement.Label{{Key: "residency", Value: "eu"}}
		},
		"have no effect":      func(f *contract.Facts) { f.Setup.Fifo = true },
		"tokens has no price": func(f *contract.Facts) { f.Setup.CostUnit = "tokens" },
		"not been placed in a cell yet": func(f *contract.Facts) {
			f.Setup, f.Cell = nil, state.Cell{}
		},
	} {
		f := month()
		before := contract.Write(f).String()
		change(f)
		if strings.Contains(before, text) || !strings.Contains(contract.Write(f).String(), text) {
			t.Errorf("%q does not depend on the input", text)
		}
	}
}

func TestADrainedBudgetIsOurs(t *testing.T) {
	f := month()
	miss(&f.Hours[5], hours.Waits{Late: 20}, cause.Diagnosis{Cause: cause.Drained, Neighbour: "hooli"})

	const want = "Ours: The jobs waited for a budget that tenants share."
	missed := contract.Write(f).Missed[0]
	if got := missed.Whose + ": " + missed.Text; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAMissedHourShowsItsDivision(t *testing.T) {
	f := month()
	miss(&f.Hours[5], hours.Waits{Late: 20}, cause.Diagnosis{Cause: cause.OwnVolume})
	for i := range f.Hours[5].Lanes {
		l := &f.Hours[5].Lanes[i]
		l.Wait = cause.Parts{{Cause: cause.OwnVolume, Seconds: 62}, {Cause: cause.NoWorker, Seconds: 40}}
		l.Beyond, l.Diagnosis = l.Wait, l.Overruled(l.Wait)
	}

	c := contract.Write(f)
	if !strings.Contains(c.Lead, "1 missed hour was only partly yours.") {
		t.Errorf("the report begins with %q", c.Lead)
	}

	m := c.Missed[0]
	if m.Whose != "Ours" || strings.Join(m.Responsible, " ") != "tenant platform" ||
		len(m.Parts) != 2 || !strings.Contains(m.Text, "Both the tenant and the platform") ||
		!strings.Contains(m.Text, "own jobs 62 s, no worker 40 s") {
		t.Errorf("got %v", m)
	}
}

func TestAHungOperationIsNeitherSides(t *testing.T) {
	for _, r := range []cause.Reason{
		cause.OperationHangs, cause.SlowOperation, cause.SlowOperationLimited,
	} {
		f := month()
		miss(&f.Hours[5], hours.Waits{Late: 20}, cause.Diagnosis{Cause: r})

		c := contract.Write(f)
		if c.Missed[0].Whose != "Neither" || !strings.Contains(c.Lead, "by a slow operation") {
			t.Errorf("for %v, the report says %q and %q", r, c.Missed[0].Whose, c.Lead)
		}
	}
}

func TestAnHourWithAHangIsNotTheTenants(t *testing.T) {
	f := month()
	h := &f.Hours[5]
	miss(h, hours.Waits{Late: 2000}, cause.Diagnosis{Cause: cause.OperationHangs})
	h.Outcomes[0], h.Lanes[0].Late, h.Lanes[0].Cause = hours.Missed, 2, cause.OwnVolume

	if lead := contract.Write(f).Lead; !strings.Contains(lead, "by a slow operation") {
		t.Errorf("the report says %q", lead)
	}
}

func TestATenantAloneInItsCellStillSharesWorkers(t *testing.T) {
	dedicated := month()
	dedicated.Cell.Kind = placement.KindDedicated

	for _, f := range []*contract.Facts{dedicated, month()} {
		c := contract.Write(f)
		facts := map[string]string{}
		for _, fact := range c.Isolation {
			facts[fact.Name] = fact.Text
		}

		if !strings.HasPrefix(facts["Log and disks"], "not shared") ||
			!strings.Contains(facts["Workers"], "other customers' jobs") {
			t.Errorf("the report says %q", facts)
		}
		if !strings.Contains(strings.Join(c.NotEnforced, " "), "same worker share its memory") {
			t.Errorf("the report admits only %q", c.NotEnforced)
		}
	}
}

func TestReportNamesNoCellAndCountsNoNeighbors(t *testing.T) {
	crowd := func(f *contract.Facts) {
		for range 777 {
			f.Neighbours.Add(&tenancy.TenantPolicy{Groups: 1})
		}
	}

	for name, change := range map[string]func(*contract.Facts){
		"alone":         func(*contract.Facts) {},
		"dedicated":     func(f *contract.Facts) { f.Cell.Kind = placement.KindDedicated },
		"pinned":        func(f *contract.Facts) { f.Tenant.Rules.Cell = "cell-b" },
		"neighbors":     crowd,
		"worker groups": func(f *contract.Facts) { f.Tenant.Policy.Groups = 3; crowd(f) },
	} {
		f := month()
		change(f)
		c := contract.Write(f)

		facts := fmt.Sprint(c.Isolation)
		if strings.Contains(c.String(), "cell-") || strings.Contains(facts, "777") {
			t.Errorf("%s: the report reads %s", name, facts)
		}
	}
}

func TestAMissedHourAdmitsOtherCauses(t *testing.T) {
	f := month()
	for _, missed := range []bool{false, true} {
		if missed {
			miss(&f.Hours[5], hours.Waits{Late: 20}, cause.Diagnosis{Cause: cause.OwnVolume})
		}

		notes := strings.Join(contract.Write(f).Notes, " ")
		if strings.Contains(notes, "only its main cause") != missed {
			t.Errorf("missed %t: the notes are %q", missed, notes)
		}
	}
}
