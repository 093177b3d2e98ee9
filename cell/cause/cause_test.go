package cause_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/allocate"
	"github.com/fairlead/fairlead/cell/cause"
)

// divide sets up lanes of equal weight that used one slot each and had the given demands.
func divide(t *testing.T, lost float64, demands ...float64) *cause.Division {
	t.Helper()
	class := cause.Class{Span: time.Second, Lost: lost}
	for i, demand := range demands {
		class.Lanes = append(class.Lanes, cause.Lane{
			Claim: allocate.Claim{Name: fmt.Sprint("t", i), Weight: cell.WeightDefault},
			Used:  cell.Unit,
		})
		if demand > 1 {
			class.Lanes[i].Backlog = cell.Cost(demand * cell.Unit)
		}
	}
	d, err := cause.Divide(class)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// TestVerdict checks each rule in isolation. Package leader tests complete incidents.
func TestVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		part    cell.WaitPart
		lost    float64
		demands []float64 // the late lane's first
		want    cause.Cause
	}{
		"before this leader":    {cell.WaitUnknown, 0, []float64{9}, cause.Unknown},
		"fenced":                {cell.WaitSuspended, 0, []float64{9}, cause.Move},
		"paused during a fault": {cell.WaitPaused, 0.5, []float64{9}, cause.OwnLimit},
		"not offered":           {cell.WaitNoWorker, 0, []float64{9}, cause.NoWorker},
		"no demand":             {cell.WaitUnasked, 0, []float64{9}, cause.Fault},
		"slots are lost":        {cell.WaitNeighbours, 0.2, []float64{2, 2}, cause.Fault},
		"within its share":      {cell.WaitNeighbours, 0.1, []float64{1, 9}, cause.Neighbour},
		"alone":                 {cell.WaitOwnJobs, 0, []float64{9}, cause.OwnVolume},
		"equal demand": {
			cell.WaitNeighbours, 0, []float64{3.3, 3, 3}, cause.TooFewWorkers,
		},
		"one of two floods":       {cell.WaitNeighbours, 0, []float64{9, 9, 1}, cause.OwnVolume},
		"a bit more, alone short": {cell.WaitNeighbours, 0, []float64{1.5, 1, 1}, cause.OwnVolume},
		"a bit more, all short": {
			cell.WaitNeighbours, 0, []float64{3, 2, 2}, cause.TooFewWorkers,
		},
	} {
		var w cell.Wait
		var e cause.Evidence
		w.Parts[c.part] = time.Minute
		e.Add(&w, time.Second)
		if got := divide(t, c.lost, c.demands...).Diagnosis(0, &e); got.Cause != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestMoveIsNotBlamedForJobsThatWereLateAlready(t *testing.T) {
	for before, want := range map[time.Duration]cause.Cause{
		time.Second: cause.Move, time.Minute: cause.OwnVolume,
	} {
		var e cause.Evidence
		e.Add(&cell.Wait{Parts: cell.WaitParts{
			cell.WaitUnknown: before, cell.WaitSuspended: time.Hour, cell.WaitOwnJobs: time.Minute,
		}}, 5*time.Second)
		if got := divide(t, 0, 9).Diagnosis(0, &e).Cause; got != want {
			t.Errorf("copied after %v: %v, want %v", before, got, want)
		}
	}
}

// TestLongJobsAreBlamed has many tenants whose short jobs held more slot time than the long ones.
func TestLongJobsAreBlamed(t *testing.T) {
	var e cause.Evidence
	for n := range 100 {
		w := cell.Wait{Parts: cell.WaitParts{cell.WaitNeighbours: 10 * time.Second}}
		short := cell.TenantID(fmt.Sprint("short", n%3))
		w.Neighbours[0] = cell.Neighbour{
			Tenant: short, Time: 9 * time.Second, Run: time.Millisecond,
		}
		w.Neighbours[1] = cell.Neighbour{Tenant: "long", Time: time.Second, Run: time.Minute}
		e.Add(&w, time.Second)
	}
	var period cause.Tally
	period.Add(divide(t, 0, 1, 9).Diagnosis(0, &e), 100)
	got := period.Diagnosis()
	if got != (cause.Diagnosis{Cause: cause.Neighbour, Neighbour: "long"}) {
		t.Errorf("the diagnosis is %v", got)
	}
	period.Add(cause.Diagnosis{Cause: cause.Fault}, 101)
	if got := period.Diagnosis(); got != (cause.Diagnosis{Cause: cause.Fault}) {
		t.Errorf("outvoted, the diagnosis is %v", got)
	}
}

func TestSlotsInOtherCellsAreNotTheTenantsFault(t *testing.T) {
	for name, c := range map[string]struct {
		backlog cell.Cost
		flooded bool
		want    cause.Cause
	}{
		"a flood elsewhere":      {5, true, cause.Neighbour},
		"workers are on the way": {5, false, cause.TooFewWorkers},
		"beyond its share":       {500, true, cause.OwnVolume},
	} {
		d, err := cause.Divide(cause.Class{
			Span: time.Second, Away: 20 * cell.Unit, Flooded: c.flooded,
			Lanes: []cause.Lane{{
				Claim: allocate.Claim{Name: "acme", Weight: cell.WeightDefault},
				Used:  4 * cell.Unit, Backlog: c.backlog * cell.Unit,
			}},
		})
		if err != nil {
			t.Fatal(err)
		}
		var e cause.Evidence
		e.Add(&cell.Wait{Parts: cell.WaitParts{cell.WaitOwnJobs: time.Minute}}, time.Second)
		if got := d.Diagnosis(0, &e).Cause; got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestALaneAtItsRunningCapIsNotDelayedByAnotherCell(t *testing.T) {
	d, err := cause.Divide(cause.Class{
		Span: time.Second, Away: 20 * cell.Unit, Flooded: true,
		Lanes: []cause.Lane{{
			Claim: allocate.Claim{Name: "acme", Weight: cell.WeightDefault},
			Used:  4 * cell.Unit, Backlog: 5 * cell.Unit,
		}},
	})
	if err != nil {
		t.Fatal(err)
	}

	e := cause.Evidence{Cap: 4 * cell.Unit}
	parts := cell.WaitParts{cell.WaitNeighbours: time.Minute, cell.WaitKey: time.Second}
	e.Add(&cell.Wait{Parts: parts}, time.Second)
	if got := d.Diagnosis(0, &e).Cause; got != cause.OwnLimit || e.Limit() != cause.RunningCap ||
		d.CatchingUp(0, &e, cause.Neighbour) {
		t.Errorf("the cause is %v, at the limit %q", got, e.Limit())
	}

	e.Cap = 6 * cell.Unit
	if !d.CatchingUp(0, &e, cause.Neighbour) {
		t.Error("a lane that drains a neighbor's backlog at its cap is blamed for it")
	}
}

func TestEveryAccountHasItsOwnWords(t *testing.T) {
	var all []cause.Account
	for c := range cause.Cause(cause.Count) {
		all = append(all, cause.Account{Diagnosis: cause.Diagnosis{Cause: c}})
	}
	for p := range cell.WaitPartCount {
		var w cell.Wait
		var e cause.Evidence
		w.Parts[p] = time.Minute
		e.Add(&w, time.Second)
		if e.Limit() != "" {
			d := cause.Details{Limit: e.Limit()}
			all = append(all, d.Account(cause.Diagnosis{Cause: cause.OwnLimit}))
		}
	}

	seen := map[string]bool{}
	for _, a := range all {
		if seen[a.Text()] || a.Mitigation("cell-a") == "" {
			t.Errorf("%+v says %q and %q", a, a.Text(), a.Mitigation("cell-a"))
		}
		seen[a.Text()] = true
	}
}
