package worker

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestMoveKeepsRunningJobs(t *testing.T) {
	for name, tt := range map[string]struct{ from, to *pb.AssignResponse }{
		"to shared":   {&pb.AssignResponse{Cell: "a"}, &pb.AssignResponse{MayShare: true}},
		"from shared": {&pb.AssignResponse{MayShare: true}, &pb.AssignResponse{Cell: "b"}},
		"to a cell":   {&pb.AssignResponse{Cell: "a"}, &pb.AssignResponse{Cell: "b"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newFakeGateway(t)
			g.assign(tt.from)
			g.add("a", 2, time.Minute)
			r := g.start(Config{Slots: 3, Labels: []string{"residency=eu"}, StopAtLeaseEnd: true})
			r.advance(0)
			former := g.calls().lastLease()
			g.assign(tt.to)
			r.advance(time.Second)

			leases := g.calls().leases
			farewell := leases[slices.IndexFunc(leases, (*pb.LeaseRequest).GetLeaving)]
			if farewell.GetSession() != former.GetSession() || len(farewell.GetHeld()) != 2 ||
				farewell.GetShared() != tt.from.GetMayShare() ||
				farewell.GetSequence() <= former.GetSequence() {
				t.Errorf("%s: the farewell is %v", name, farewell)
			}

			g.add("b", 3, 2*time.Minute)
			st, lease := r.advance(fullLeaseEvery), g.calls().lastLease()
			if st.Leased != 3 || lease.GetSlots() != 1 || len(lease.GetHeld()) != 1 ||
				lease.GetSession() == former.GetSession() {
				t.Errorf("%s: want one slot in a new session: %v, %+v", name, lease, st)
			}
			if st := r.advance(50 * time.Second); st.Succeeded != 2 || st.Running != 3 {
				t.Errorf("%s: the former visit's slots were not passed on: %+v", name, st)
			}

			mustStop(t, r)
			if n := len(r.worker.session.visits); n != 1 {
				t.Errorf("%s: %d visits stayed open", name, n)
			}
		})
	}
}

func TestMoveFreesTheSlotsOfAHungCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.assign(&pb.AssignResponse{Cell: "a"})
		g.setFault("a", hungCell)
		g.add("a", 1, 0)
		g.add("b", 1, 0)
		r := g.start(Config{Slots: 1})
		r.advance(time.Second / 2)

		g.assign(&pb.AssignResponse{Cell: "b"})
		if st := r.advance(time.Second); st.Succeeded != 1 || st.Pending != 1 {
			t.Errorf("after the move: %+v", st)
		}
		g.setFault("a", cellFault{})
		if st := r.advance(time.Minute); st.Succeeded != 2 {
			t.Errorf("after the recovery: %+v", st)
		}
	})
}

func TestUnassignedWorkerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway(t)
		g.assign(&pb.AssignResponse{Unassigned: true})
		g.add("a", 1, 0)
		r := g.start(Config{Slots: 1})
		r.advance(time.Minute)
		if leases := g.calls().leases; len(leases) > 0 {
			t.Errorf("the worker sent %v", leases)
		}

		g.assign(&pb.AssignResponse{MayShare: true})
		if st := r.advance(time.Second); st.Succeeded != 1 {
			t.Errorf("after its assignment: %+v", st)
		}
	})
}
