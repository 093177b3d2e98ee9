package measure

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cell/usable"
)

// operationsLeader gives each tenant a list of operations.
func operationsLeader(lanes ...[]OperationSample) *fakeLeader {
	f := newLeader(nil)
	for i, samples := range lanes {
		id := cell.TenantID(fmt.Sprint(i))
		f.lanes[id] = LaneSample{ByOperation: samples}
	}
	return f
}

// runOperations passes time in rounds of a second. Mail takes a second, and a report takes a
// minute, which is also the SLO.
func (f *fakeLeader) runOperations(d time.Duration) {
	for range d / time.Second {
		for id := range f.lanes {
			f.c.Watch(batch(id))
		}
		f.run("0", "mail", 0, time.Second)
		f.run("0", "report", 0, time.Minute)
		f.pass(time.Second)
	}
}

func mailJobs(running, ready int64) OperationSample {
	return OperationSample{Operation: "mail", Offers: 1, Running: running, Ready: ready}
}

func reportJobs(running, ready int64) OperationSample {
	return OperationSample{Operation: "report", Offers: 2, Running: running, Ready: ready}
}

func TestSlotsWantedByOperation(t *testing.T) {
	type lane = []OperationSample
	usual, limited := lane{mailJobs(2, 0), reportJobs(3, 0)}, reportJobs(1, 1000)
	limited.Limited = true

	// This flood was paused, or has lasted so long that it no longer looks like a high rate.
	old := reportJobs(3, 1000)
	old.Longest = time.Hour

	var spread lane
	for i := range 200 {
		spread = append(spread,
			OperationSample{Operation: cell.Operation(fmt.Sprint("report", i)), Offers: 2, Ready: 60})
	}

	for name, c := range map[string]struct {
		lanes []lane
		// reports is the sum of all operations but mail.
		mail, reports, backlog float64
	}{
		"no backlog": {[]lane{usual, usual}, 4, 6, 0},
		"each backlog has its own run time": {
			[]lane{{mailJobs(2, 60), reportJobs(3, 5)}, {mailJobs(2, 60), reportJobs(3, 5)}}, 6, 16, 0,
		},
		"a flood counts as another tenant": {
			[]lane{usual, usual, {mailJobs(2, 0), reportJobs(0, 1000)}}, 6, 9, 997,
		},
		"also if it is old":              {[]lane{usual, usual, {old}}, 4, 9, 1000},
		"also if it has many operations": {[]lane{usual, usual, spread}, 4, 9, 197},
		"a lone flood gets one slot":     {[]lane{{mailJobs(2, 0), reportJobs(0, 1000)}}, 2, 1, 999},
		"a lone burst counts in full":    {[]lane{{mailJobs(2, 0), reportJobs(0, 20)}}, 2, 20, 0},
		"a larger one counts for less":   {[]lane{{mailJobs(2, 0), reportJobs(0, 128)}}, 2, 8, 120},
		"equal floods buy no workers": {
			[]lane{{mailJobs(2, 0), reportJobs(0, 2000)}, {reportJobs(0, 2000)}}, 2, 2, 3998,
		},
		"a limit holds only its operation": {
			[]lane{{mailJobs(2, 60), limited}, {mailJobs(2, 60)}}, 6, 1, 0,
		},
	} {
		f := operationsLeader(c.lanes...)
		f.runOperations(5 * time.Minute)

		var mail, reports, backlog float64
		for _, l := range f.c.Summary().Loads {
			if l.Operation == "mail" {
				mail = l.Wanted
			} else {
				reports, backlog = reports+l.Wanted, backlog+l.Backlog
			}
		}
		if math.Abs(mail-c.mail)+math.Abs(reports-c.reports)+math.Abs(backlog-c.backlog) > 0.1 {
			t.Errorf("%s: mail wants %.1f slots, and reports %.1f and %.1f more; want %v, %v and %v",
				name, mail, reports, backlog, c.mail, c.reports, c.backlog)
		}
	}
}

func TestALargeTenantsSteadyLoadCountsInFull(t *testing.T) {
	f := operationsLeader(nil, []OperationSample{mailJobs(1, 0)})
	for second := range int64(300) { // it submits 20 jobs a second, and runs 10
		f.lanes["0"] = LaneSample{ByOperation: []OperationSample{mailJobs(10, 10*second)}}
		f.runOperations(time.Second)
	}
	got, want := loadOf(f.c.Summary().Loads, "mail").Wanted, steadyMax*20.0
	if math.Abs(got-want) > 1 {
		t.Errorf("mail wants %.1f slots, want %.1f", got, want)
	}
}

func TestAFloodsLastJobsBuyNoWorkers(t *testing.T) {
	f := operationsLeader(nil)
	for ready := int64(2000); ready > 0; ready -= 5 {
		f.lanes["0"] = LaneSample{ByOperation: []OperationSample{reportJobs(1, ready)}}
		f.runOperations(time.Second)
		if got := loadOf(f.c.Summary().Loads, "report").Wanted; got > 1 {
			t.Fatalf("the last %d jobs want %.1f slots", ready, got)
		}
	}
}

func TestABacklogFromBeforeTheFirstWorkerIsNoFlood(t *testing.T) {
	f := operationsLeader(nil)
	for second := range int64(300) { // one job arrives in three seconds
		jobs := reportJobs(0, second/3)
		if second < 270 {
			jobs.Offers = 0
		}
		f.lanes["0"] = LaneSample{ByOperation: []OperationSample{jobs}}
		f.runOperations(time.Second)
	}
	if got := loadOf(f.c.Summary().Loads, "report").Wanted; got < 31 {
		t.Errorf("the reports want %.1f slots, want their whole allowance", got)
	}
}

func TestAFloodLeavesOthersTheirPartOfALimit(t *testing.T) {
	behindLimit := func(ready int64) []OperationSample {
		s, limits := reportJobs(0, ready), []usable.Limit{{ID: usable.ID{Name: "db"}, AtOnce: 12}}
		s.Queues = []usable.Queue{{Jobs: ready, Startable: float64(ready), Limits: limits}}
		return []OperationSample{s}
	}

	f := operationsLeader(behindLimit(2000), behindLimit(8))
	f.runOperations(5 * time.Minute)
	l := loadOf(f.c.Summary().Loads, "report")
	if math.Abs(l.Wanted-9)+math.Abs(l.Wanted+l.Backlog-12) > 0.1 {
		t.Errorf("the reports want %.1f slots and %.1f more, want 9 and 3", l.Wanted, l.Backlog)
	}
}

func TestPinnedWorkersAreDeducted(t *testing.T) {
	for name, c := range map[string]struct {
		pinned   PinnedOffer
		onPinned int
		barred   []string
		want     *FloatingLoad
	}{
		"busy ones":        {PinnedOffer{2, 16, 0}, 16, nil, &FloatingLoad{4, 4, 14}},
		"partly idle ones": {PinnedOffer{2, 16, 3}, 13, nil, &FloatingLoad{4, 4, 14}},
		"more than needed": {PinnedOffer{2, 40, 30}, 10, nil, &FloatingLoad{}},
		"those of a class": {PinnedOffer{2, 0, 0}, 16, nil, &FloatingLoad{4, 20, 30}},
		"in a closed cell": {PinnedOffer{2, 16, 0}, 16, []string{"report"}, &FloatingLoad{}},
		"of another kind":  {PinnedOffer{1, 16, 16}, 0, nil, nil},
	} {
		r := &Round{
			loads: []OperationLoad{
				{Operation: "report", offers: 2, Running: 20, Wanted: 20, Backlog: 10},
			},
			fleet: FleetShare{Labels: []string{"pool=whale"}, Barred: c.barred},
			cell:  CellSample{Pinned: []PinnedOffer{c.pinned}, RunningTotal: 20},
		}
		for n := range 20 {
			j := RunningJob{Operation: "report", Pinned: n < c.onPinned}
			r.cell.Running = append(r.cell.Running, j)
		}

		r.deductPinned()
		if got := r.loads[0].Floating; fmt.Sprintf("%.3v", got) != fmt.Sprintf("%.3v", c.want) {
			t.Errorf("%s leave %+v, want %+v", name, got, c.want)
		}
	}
}

func TestARunningCapLimitsTheWantedSlots(t *testing.T) {
	f := operationsLeader([]OperationSample{reportJobs(0, 1000)})
	capped := f.lanes["0"]
	capped.Policy = &tenancy.TenantPolicy{Weight: cell.WeightDefault, RunningMax: 5}
	f.lanes["0"] = capped
	f.runOperations(5 * time.Minute)
	if l := loadOf(f.c.Summary().Loads, "report"); math.Abs(l.Wanted+l.Backlog-5) > 0.1 {
		t.Errorf("got %+v, want 5 slots with the backlog", l)
	}
}

func TestOnlyJobsThatCanRunKeepAWorker(t *testing.T) {
	f := operationsLeader([]OperationSample{
		{Operation: "limited", Ready: 1, Limited: true},
		{Operation: "overflow"},
		{Operation: "paused", Ready: 1, Limited: true, Paused: true},
	})
	f.runOperations(time.Minute)

	// No round has seen a job of mail, which has only finished.
	for op, want := range map[cell.Operation]bool{
		"limited": true, "overflow": true, "mail": true, "paused": false,
	} {
		if got := loadOf(f.c.Summary().Loads, op).Wanted; (got > 0) != want {
			t.Errorf("%s wants %v slots", op, got)
		}
	}
}
