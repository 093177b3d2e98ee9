package cellserver_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver/laneservice"
	"github.com/fairlead/fairlead/cell/replica"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// runBusy runs a cell for the given seconds. Each second, four batch jobs are submitted and granted
// half a second later. One fails and one is released.
func (w *testCell) runBusy(seconds int) {
	w.t.Helper()
	for range seconds {
		for range 5 {
			w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op", Class: batch})
		}
		time.Sleep(500 * time.Millisecond)
		leases := w.lease(w.worker, &fairleadv1.LeaseRequest{
			Session: "w", Operations: []string{"op"}, Slots: 5,
		})
		if len(leases) != 5 {
			w.t.Fatalf("%d leases", len(leases))
		}
		r := &fairleadv1.ReportRequest{Session: "w"}
		for i, l := range leases {
			switch i {
			case 0:
				r.Outcomes = append(r.Outcomes, failed(l, &fairleadv1.Failure{Fatal: true}))
			case 1:
				r.Outcomes = append(r.Outcomes,
					released(l, &fairleadv1.Release{Delay: durationpb.New(time.Hour)}))
			default:
				r.Outcomes = append(r.Outcomes, succeeded(l, "1"))
			}
		}
		w.report(w.worker, r)
		time.Sleep(500 * time.Millisecond)
	}
}

// wantHealth checks that each of a lane's windows shows the work of runBusy.
func (w *testCell) wantHealth(what string, windows int, readyLeast int64) {
	w.t.Helper()
	want := &fairleadv1.LaneHealth{Window: durationpb.New(laneservice.HealthWindow)}
	for range windows {
		want.Windows = append(want.Windows, &fairleadv1.LaneWindow{
			Ended: 20, EndedBadly: 5, Started: 25, Waits: 25,
			WaitP99: durationpb.New(500 * time.Millisecond), ReadyLeast: readyLeast,
		})
	}
	// Not through GetLanes, which would discount the jobs that no worker offers.
	got := w.health(cell.ClassBatch)
	if !proto.Equal(got, want) {
		w.t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// A lane's health is measured once it takes part in a migration. The source freezes it at the
// fence, the target starts when the lane opens, and a restored state has none.
func TestLaneHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		a, b := p.cells[0], p.cells[1]
		for i := range 7 {
			a.submit(a.acme, &fairleadv1.JobSpec{
				Operation: "rare", Class: batch, IdempotencyKey: fmt.Sprint(i),
			})
		}
		a.runBusy(3)
		h := a.laneView(batch).GetHealth()
		if h != nil || a.health(cell.ClassBatch) != nil || a.health(cell.ClassInteractive) != nil {
			t.Errorf("a lane that is not migrating reports health: %v", h)
		}
		p.stage(batch)
		a.wantHealth("tracked just now", 0, 0)
		a.runBusy(6)
		a.wantHealth("one window", 1, 7)
		a.runBusy(7)
		a.wantHealth("two of them", 2, 7)
		if h := a.laneView(interactive).GetHealth(); h != nil {
			t.Errorf("the lane that stays reports health: %v", h)
		}
		if h := b.laneView(batch).GetHealth(); h != nil {
			t.Errorf("a lane that is being filled reports health: %v", h)
		}

		p.copy(batch, 0)
		p.switchOver(batch)
		b.wantHealth("opened just now", 0, 0)
		got := len(b.lease(b.worker, &fairleadv1.LeaseRequest{
			Session: "x", Operations: []string{"rare"}, Slots: 2,
		}))
		if got != 2 {
			t.Errorf("%d leases", got)
		}
		b.runBusy(12)
		b.wantHealth("at its new home", 2, 5)
		a.wantHealth("at its old home", 2, 7)

		b.Follow()
		if err := b.Lead(b.log); err != nil {
			t.Fatal(err)
		}
		b.wantHealth("of a leader that has applied all of it", 2, 5)
		n, err := b.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		var saved bytes.Buffer
		if _, err := n.WriteTo(&saved); err != nil {
			t.Fatal(err)
		}
		n.Release()
		b.Follow()
		if err := b.Restore(&saved); err != nil {
			t.Fatal(err)
		}
		if err := b.Lead(b.log); err != nil {
			t.Fatal(err)
		}
		b.wantHealth("after a restore", 0, 0)

		time.Sleep(time.Second)
		p.switchOver(batch)
		if h := a.laneView(batch).GetHealth(); h != nil {
			t.Errorf("health of a lane that has returned: %v", h)
		}
	})
}

func (w *testCell) health(class cell.Class) *fairleadv1.LaneHealth {
	return replica.Query(w.Replica, func(v replica.View) *fairleadv1.LaneHealth {
		return w.LaneService.Health(v, cell.Lane{Tenant: "acme", Class: class})
	})
}
