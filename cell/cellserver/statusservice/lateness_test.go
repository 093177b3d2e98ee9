package statusservice

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
)

func TestDivisionsAreLogged(t *testing.T) {
	parts := cause.Parts{{Cause: cause.Failover, Seconds: 7}}
	late := measure.Late{
		Lane: cell.Lane{Tenant: "acme"}, Cause: cause.Failover, Jobs: 1,
		Charges: cause.Charges{Wait: parts, Ended: parts, Overdue: parts},
	}
	early := late
	early.Lane.Tenant, early.Jobs = "globex", 0

	ll := lateLanes{lanes: map[cell.Lane]*lateLane{}}
	report := ll.add(time.Now(), slices.Values([]measure.Late{late, early}))
	if len(report) != 2 {
		t.Fatalf("got %+v, want both lanes", report)
	}

	for _, r := range report {
		if len(r.Wait) != 1 || len(r.EndedParts) != 1 || len(r.OverdueParts) != 1 || r.Cause == 0 {
			t.Errorf("got %+v, want a cause and its parts", r)
		}
	}
}

func TestTheWaitOnADeadWorkerIsReportedWithoutLateJobs(t *testing.T) {
	stranded := measure.Late{
		Lane:  cell.Lane{Tenant: "acme"},
		Ended: cause.Parts{{Cause: cause.Fault, Seconds: 25}},
	}

	ll := lateLanes{lanes: map[cell.Lane]*lateLane{}}
	report := ll.add(time.Now(), slices.Values([]measure.Late{stranded}))
	if len(report) != 1 || len(report[0].EndedParts) != 1 || report[0].Weight != 0 {
		t.Errorf("got %+v", report)
	}
}

func TestBacklogsThatAreNotLateDoNotDelayTheReports(t *testing.T) {
	round := make([]measure.Late, 20_000)
	for i := range round {
		round[i].Lane.Tenant = cell.TenantID(fmt.Sprint("t", i))
		round[i].Wait = cause.Parts{{Cause: cause.OwnVolume, Seconds: 7}}
	}
	late := &round[len(round)-1]
	late.Jobs = 1

	ll, now := lateLanes{lanes: map[cell.Lane]*lateLane{}}, time.Now()
	report := ll.add(now, slices.Values(round))
	if pause := ll.due.Sub(now); pause > latenessPause+latenessPausePerLane {
		t.Errorf("after a report of %d lanes, the next is due in %v", len(report), pause)
	}
	if !slices.ContainsFunc(report, func(r engine.Lateness) bool { return r.Lane == late.Lane }) {
		t.Error("the late lane is not reported")
	}
}

func TestAReportNamesNoDeletedTenant(t *testing.T) {
	report := withoutDeleted([]engine.Lateness{
		{Lane: cell.Lane{Tenant: "whale"}},
		{Lane: cell.Lane{Tenant: "acme"}, Neighbour: "whale"},
		{Lane: cell.Lane{Tenant: "globex"}, Neighbour: "acme"},
	}, func(id cell.TenantID) bool { return id == "whale" })

	if len(report) != 2 || report[0].Neighbour != "" || report[1].Neighbour != "acme" {
		t.Errorf("got %+v", report)
	}
}
