package laneservice

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// measuredEvent is one measured event.
type measuredEvent struct {
	at    cell.Instant
	kind  engine.OutcomeKind // 0 for a grant
	wait  time.Duration
	ready int64 // afterwards
}

func firstAttempt(created cell.Instant) *engine.Job {
	return &engine.Job{
		Spec: new(engine.Spec).Kept(), Progress: &engine.Progress{Attempt: 1}, Created: created,
	}
}

// trackedLane returns an empty lane in a new state.
func trackedLane(tenant cell.TenantID) *engine.Lane {
	s, err := engine.New(engine.DefaultLimits())
	if err != nil {
		panic(err)
	}
	id := cell.Lane{Tenant: tenant, Class: cell.ClassBatch}
	s.Apply(1, &engine.Entry{Facts: []engine.Fact{
		&engine.PolicyFact{Policy: tenancy.TenantPolicy{Tenant: tenant}},
		&engine.TrackFact{Lane: id},
	}})
	return s.Lane(id)
}

// The sums of the slices equal a full recount.
func TestHealthWindows(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		lane := trackedLane("acme")
		h := health{}
		began := cell.Instant(rapid.Int64Range(1e9, 1e12).Draw(t, "began"))
		h.follow(lane, began, 0)
		m := h[lane.ID]
		all := []measuredEvent{{at: began}}
		now := began
		for range rapid.IntRange(0, 300).Draw(t, "entries") {
			now = now.Add(time.Duration(rapid.SampledFrom([]int{
				0, 1, 100, 900, 3000, 15_000, 60_000,
			}).Draw(t, "pause")) * time.Millisecond)
			x := measuredEvent{
				at: now,
				kind: engine.OutcomeKind(rapid.IntRange(0, int(engine.OutcomePreempt)).Draw(t,
					"kind")),
			}
			x.wait = time.Duration(rapid.IntRange(0, 5000).Draw(t, "wait"))
			x.ready = rapid.Int64Range(0, 9).Draw(t, "ready")
			all = append(all, x)
			if x.kind == 0 {
				m.grant(now, firstAttempt(now.Add(-x.wait)))
			} else {
				m.end(now, x.kind)
			}
			m.setReady(now, x.ready)
		}
		if rapid.Bool().Draw(t, "fenced") {
			lane.Mode = cell.ModeFenced
			h.follow(lane, now, now)
			m.grant(now.Add(time.Hour), firstAttempt(1))
			m.setReady(now.Add(time.Hour), 0)
			checkWindows(t, m.report(now.Add(2*time.Hour)), all, began, now)
			return
		}
		now = now.Add(time.Duration(rapid.IntRange(0, 30_000).Draw(t, "later")) * time.Millisecond)
		checkWindows(t, m.report(now), all, began, now)
	})
}

func checkWindows(t *rapid.T, got *pb.LaneHealth, all []measuredEvent, began, now cell.Instant) {
	var want []*pb.LaneWindow
	for end := now - now%cell.Instant(healthSlice); len(want) < 2; end = end.Add(-HealthWindow) {
		from := end.Add(-HealthWindow)
		if from < began-began%cell.Instant(healthSlice)+cell.Instant(healthSlice) {
			break
		}
		w, least, waits := &pb.LaneWindow{}, []int64{}, []time.Duration{}
		for i, x := range all {
			if x.at < end && (x.at >= from || i+1 == len(all) || all[i+1].at >= from) {
				least = append(least, x.ready)
			}
			if x.at < from || x.at >= end || i == 0 {
				continue
			}
			switch x.kind {
			case engine.OutcomeNone:
				w.Started++
				waits = append(waits, x.wait)
			case engine.OutcomeSuccess:
				w.Ended++
			case engine.OutcomeRelease, engine.OutcomePreempt:
			case engine.OutcomeFailure, engine.OutcomeFatal, engine.OutcomeLoss,
				engine.OutcomeCrash:
				w.Ended++
				w.EndedBadly++
			}
		}
		w.Waits, w.ReadyLeast = w.Started, slices.Min(least)
		slices.Sort(waits)
		if len(waits) > 0 {
			w.WaitP99 = durationpb.New(waits[(99*len(waits)+99)/100-1])
		}
		want = append(want, w)
	}
	w := (&pb.LaneHealth{Window: durationpb.New(HealthWindow), Windows: want})
	if len(all) < waitSamples && !proto.Equal(got, w) || len(got.GetWindows()) != len(want) {
		t.Fatalf("got %v, want %v", got, w)
	}
	for i, w := range got.GetWindows() { // beyond the limit, only the waits are sampled
		want[i].WaitP99 = w.GetWaitP99()
		if !proto.Equal(w, want[i]) {
			t.Fatalf("window %d: got %v, want %v", i, w, want[i])
		}
	}
}

// The health records stay bounded for any number of migrating lanes. The latest lanes are kept.
func TestHealthIsBounded(t *testing.T) {
	h := health{}
	for i := range 2 * healthLanesMax {
		lane := trackedLane(cell.TenantID(fmt.Sprint(i)))
		now := cell.Instant(time.Hour).Add(time.Duration(i) * time.Second)
		h.follow(lane, now, 0)
		if len(h) > healthLanesMax || h[lane.ID] == nil {
			t.Fatalf("%d lanes are measured after %d", len(h), i+1)
		}
		for range 3 * waitSamples {
			h[lane.ID].grant(now, firstAttempt(now))
		}
		if c := h[lane.ID].present(); len(c.waits) != waitSamples || c.started != 3*waitSamples {
			t.Fatalf("%d waits are kept of %d starts", len(c.waits), c.started)
		}
	}
}

// Jobs that became ready before their lane was opened here count as starts, but not as waits.
func TestWaitsElsewhereAreNotMeasured(t *testing.T) {
	state, err := engine.New(engine.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	id, now := cell.Lane{Tenant: "acme", Class: cell.ClassBatch}, cell.Instant(time.Hour)
	state.Apply(1, &engine.Entry{Time: now, Facts: []engine.Fact{
		&engine.PolicyFact{Policy: tenancy.TenantPolicy{Tenant: id.Tenant}},
		&engine.TrackFact{Lane: id},
	}})
	h := health{}
	h.applied(state, &replica.Applied{
		Entry: &engine.Entry{}, Lanes: []cell.Lane{id},
	})
	for range 2 {
		h[id].grant(now, firstAttempt(now.Add(-time.Second)))
	}
	if c := h[id].present(); c.started != 2 || c.known != 0 {
		t.Errorf("jobs that waited in another cell: got %+v, want 2 started and 0 known", *c)
	}
}
