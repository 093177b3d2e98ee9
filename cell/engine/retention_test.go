package engine_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

func tieredCell(t testing.TB, change func(*engine.Limits)) *testCell {
	limits := currentLimits()
	change(&limits)
	x := newTestCell(t, limits)
	x.must(&engine.PolicyFact{Policy: cellPolicy()})
	return x
}

// finish submits a job and ends its first attempt. A success has a result of 1,000 bytes.
func (x *testCell) finish(k *engine.Links, kind engine.OutcomeKind) cell.JobID {
	x.t.Helper()
	x.ids++
	f := linked(x.ids, k)
	f.Spec.Retry.FailedRetentionSeconds = 5 * 3600
	x.must(f)
	x.must(&engine.GrantFact{ID: f.ID})
	x.must(&engine.OutcomeFact{
		ID: f.ID, Token: x.s.Job(f.ID).Lease.Token, Kind: kind,
		Result: engine.Payload{Kind: engine.PayloadData, Data: make([]byte, 1000)},
	})
	return f.ID
}

// pass advances the clock, and applies entries until no timer is due.
func (x *testCell) pass(d time.Duration) {
	x.t.Helper()
	until := x.now.Add(d)
	for at := x.s.NextTimer(); at != 0 && at <= until; at = x.s.NextTimer() {
		x.now = max(x.now, at)
		x.entry(&engine.Entry{})
	}
	x.now = until
}

func TestFailedRetention(t *testing.T) {
	x := tieredCell(t, func(*engine.Limits) {})
	success, failure := x.finish(nil, engine.OutcomeSuccess), x.finish(nil, engine.OutcomeFatal)
	x.pass(5*time.Hour - time.Second)
	if x.s.Job(success) != nil || x.s.Job(failure) == nil {
		t.Error("only the failed job is to outlive its ordinary retention")
	}
	x.pass(time.Second)
	if x.s.Job(failure) != nil {
		t.Error("the failed job outlives its retention")
	}
}

func TestEvictionOrder(t *testing.T) {
	for name, c := range map[string]struct {
		tiered            bool
		failures          int
		failed, succeeded int64
	}{
		"successes go first":          {true, 15, 15, 5},
		"new results keep a tenth":    {true, 50, 18, 2},
		"by age alone before level 6": {false, 15, 0, 20},
	} {
		t.Run(name, func(t *testing.T) {
			x := tieredCell(t, func(l *engine.Limits) {
				l.TieredRetention, l.FinishedJobsMax = c.tiered, 20
			})
			for range c.failures {
				x.finish(nil, engine.OutcomeFatal)
			}
			for range 50 {
				if id := x.finish(nil, engine.OutcomeSuccess); x.s.Job(id) == nil {
					t.Fatal("a result is evicted before its caller can read it")
				}
			}
			f, s := x.s.Count(engine.Failed), x.s.Count(engine.Succeeded)
			if f != c.failed || s != c.succeeded {
				t.Errorf("%d failures and %d successes are kept, want %d and %d",
					f, s, c.failed, c.succeeded)
			}
		})
	}
}

// A batch that is never closed pins a bounded part of the backlog, and only until it expires.
func TestOpenBatchPinsAreBounded(t *testing.T) {
	const backlog = 40_000
	x := tieredCell(t, func(l *engine.Limits) { l.FinishedJobsMax, l.TimersPerEntryMax = 2, 3 })
	policy := cellPolicy()
	policy.BacklogBytesMax = backlog
	x.must(&engine.PolicyFact{Policy: policy})
	x.must(&engine.BatchFact{Lane: testLane, ID: "b", Retention: 2 * time.Hour})
	for range 50 {
		x.finish(&engine.Links{Batch: "b"}, engine.OutcomeSuccess)
	}
	if pinned := x.s.Lane(testLane).PinnedBytes(); pinned > backlog/2 || pinned < backlog/3 {
		t.Errorf("%d bytes are pinned in a backlog of %d", pinned, backlog)
	}
	x.pass(3 * time.Hour)
	if x.s.Lane(testLane).Left() != 0 {
		t.Errorf("%d records outlive the batch", x.s.Lane(testLane).Left())
	}
}

// Results arrive without admission control, so one tenant's dependencies must not fill the cell.
func TestPinsLeaveCapacityForOthers(t *testing.T) {
	const capacity = 60_000
	x := tieredCell(t, func(l *engine.Limits) { l.FinishedJobsMax, l.LiveBytesMax = 1, capacity })
	x.must(&engine.BatchFact{Lane: testLane, ID: "b", Retention: time.Hour})
	for n := range 30 {
		x.must(linked(n, &engine.Links{Batch: "b"}))
	}
	x.must(&engine.BatchFact{Lane: testLane, ID: "b", Close: true})
	x.must(linked(99, &engine.Links{After: []engine.Dependency{{Batch: "b"}}}))
	for n := range 30 {
		id := linked(n, nil).ID
		x.must(&engine.GrantFact{ID: id})
		x.must(&engine.OutcomeFact{
			ID: id, Token: x.s.Job(id).Lease.Token, Kind: engine.OutcomeSuccess,
			Result: engine.Payload{Kind: engine.PayloadData, Data: make([]byte, 5000)},
		})
	}
	if pinned := x.s.Lane(testLane).PinnedBytes(); pinned == 0 || pinned > capacity/2 {
		t.Errorf("%d bytes are pinned in a cell of %d", pinned, capacity)
	}
}

// TestPinsUnderRandomLinks runs the random lanes of the links model, with their snapshots, replicas
// and migrations, under tiny limits on finished jobs.
func TestPinsUnderRandomLinks(t *testing.T) {
	t.Parallel()
	pinned := false
	for seed := range linkSeeds() {
		// The seeds that keep 1 or 4 finished jobs.
		r := newLinkRun(t, 4*seed+seed%2, map[string]int{})
		r.limits.TieredRetention, r.random = true, rand.New(rand.NewPCG(seed, 2))
		r.step(&engine.LimitsFact{Limits: r.limits})
		for range 120 {
			needed := r.neededJobs()
			r.act()
			for id, dependent := range needed {
				if d := r.s.Job(dependent); d != nil && !d.State.Ended() && r.s.Job(id) == nil {
					t.Fatalf("seed %d: %v was evicted while %v depends on it", seed, id, dependent)
				}
			}
			pinned = pinned || r.s.Lane(testLane).PinnedBytes() > 0
		}
		for _, j := range r.model.jobs {
			r.do(&engine.CancelFact{ID: j.id, Tenant: "acme"})
		}
		r.pass(3 * time.Hour)
		l := r.s.Lane(testLane)
		if finished, _ := l.Finished(); finished != 0 || l.ObjectCount(engine.ObjectBatch) != 0 {
			t.Errorf("seed %d: %d finished jobs and %d batches never expire",
				seed, finished, l.ObjectCount(engine.ObjectBatch))
		}
	}
	if !pinned {
		t.Error("no run pinned a job")
	}
}

// neededJobs returns the jobs that an unfinished job depends on, each with one such job.
func (r *linkRun) neededJobs() map[cell.JobID]cell.JobID {
	needed := map[cell.JobID]cell.JobID{}
	for _, dependent := range r.model.jobs {
		if j := r.s.Job(dependent.id); j == nil || j.State.Ended() {
			continue
		}
		for _, d := range dependent.links.After {
			for _, j := range r.model.jobs {
				if (j.id == d.Job || d.Batch != "" && j.links.Batch == d.Batch) &&
					r.s.Job(j.id) != nil {
					needed[j.id] = dependent.id
				}
			}
		}
	}
	return needed
}

func TestGoldenPinnedSnapshot(t *testing.T) {
	x := tieredCell(t, func(l *engine.Limits) {
		*l = engine.DefaultLimits() // the snapshot was stored before the other rules
		l.TieredRetention = true
		l.FinishedJobsMax, l.CrashesMax = 1, 3
	})
	x.must(&engine.BatchFact{Lane: testLane, ID: "b", Retention: time.Hour})
	member := x.finish(&engine.Links{Batch: "b"}, engine.OutcomeFatal)
	x.finish(nil, engine.OutcomeFatal)
	old := golden(t, "snapshot-pinned", snapshotOf(t, x.s))
	s, err := engine.Restore(engine.DefaultLimits(), bytes.NewReader(old))
	if err != nil || s.Hash() != x.s.Hash() || !s.Job(member).Pinned() {
		t.Errorf("the stored snapshot restores a different state: %v", err)
	}
}

// A pinned job is in the backlog already, so its retry needs no further capacity.
func TestPinnedJobIsRetriedInAFullBacklog(t *testing.T) {
	x := tieredCell(t, func(l *engine.Limits) { l.FinishedJobsMax = 1 })
	x.must(&engine.BatchFact{Lane: testLane, ID: "b", Retention: time.Hour})
	pinned := x.finish(&engine.Links{Batch: "b"}, engine.OutcomeFatal)
	unpinned := x.finish(nil, engine.OutcomeFatal)

	policy := cellPolicy()
	_, policy.BacklogBytesMax = x.s.Lane(testLane).Live()
	x.must(&engine.PolicyFact{Policy: policy})

	err := x.do(&engine.RetryFact{ID: unpinned, Tenant: "acme"}).Err
	if full, ok := errors.AsType[*cell.LimitError](err); !ok || full.Limit != "backlog_bytes_max" {
		t.Errorf("the retry of a job outside the backlog returned %v, want a full backlog", err)
	}
	if err := x.do(&engine.RetryFact{ID: pinned, Tenant: "acme"}).Err; err != nil {
		t.Errorf("the retry of the pinned job returned %v", err)
	}
}
