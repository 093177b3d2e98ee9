package engine_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

func allowanceLimits(memory, disk int64) engine.Limits {
	l := currentLimits()
	l.FinishedBytesMax = engine.Unlimited
	l.LiveBytesMax, l.KeyRecordsMax = engine.Unlimited, engine.Unlimited
	l.MemoryBytesMax, l.DiskBytesMax = memory, disk
	return l
}

// attemptRandomJob submits a job and ends its first attempt. Equal numbers give equal jobs.
func (x *testCell) attemptRandomJob(n byte) {
	random, id := rand.New(rand.NewPCG(uint64(n), 1)), cell.JobID{1, n}
	payload := engine.Payload{Kind: engine.PayloadData, Data: make([]byte, random.IntN(4000))}
	x.must(&engine.SubmitFact{ID: id, Tenant: "acme", Class: cell.ClassBatch, Spec: engine.Spec{
		Operation: "op", Key: id.String(), Content: engine.Parts{Payload: payload}.Pack(),
		Retry: engine.Retry{AttemptsMax: 3}, Retention: time.Hour,
	}})
	x.must(&engine.GrantFact{ID: id, Lease: engine.Lease{Session: "s"}})
	f := &engine.OutcomeFact{ID: id, Token: x.s.Job(id).Lease.Token, Kind: engine.OutcomeSuccess}
	if n%3 == 0 {
		f.Kind, f.Error = engine.OutcomeFatal, strings.Repeat("e", random.IntN(4000))
	}
	if n%15 == 0 {
		f.Kind, f.Brief = engine.OutcomeFailure, true
	}
	x.must(f)
}

func TestEvictionsAreReplicatedAndMigrated(t *testing.T) {
	for name, limits := range map[string]engine.Limits{
		"memory": allowanceLimits(64<<10, 1<<30), "disk": allowanceLimits(1<<30, 96<<10),
	} {
		t.Run(name, func(t *testing.T) {
			source := newTestCell(t, limits)
			restarted := newTestCell(t, limits)
			target := newTestCell(t, limits)
			for _, x := range []*testCell{source, restarted} {
				x.must(&engine.PolicyFact{Policy: cellPolicy()})
				x.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
			}
			target.must(cellStage(2))
			for n := range byte(120) {
				source.attemptRandomJob(n)
				source.copyTo(target)
				restarted.attemptRandomJob(n)
				var err error
				restarted.s, err = engine.Restore(limits,
					bytes.NewReader(snapshotOf(t, restarted.s)))
				if err != nil {
					t.Fatal(err)
				}
			}
			if source.s.Evictions() == (engine.Evictions{}) ||
				source.s.Hash() != restarted.s.Hash() {
				t.Errorf("want evictions and equal replicas; evicted %+v", source.s.Evictions())
			}
			for name, x := range map[string]*testCell{"restart": restarted, "migration": target} {
				if got, want := x.s.Lane(testLane).Evictions(), source.s.Evictions(); got != want {
					t.Errorf("after a %s the lane counts %+v, want %+v", name, got, want)
				}
			}
			if got, want := target.s.Footprint(), source.s.Footprint(); got != want {
				t.Errorf("the copy takes %+v, want %+v", got, want)
			}
			for j := range source.s.Jobs {
				if target.s.Job(j.ID).PayloadDropped != j.PayloadDropped {
					t.Errorf("the copy of %v differs in whether its payload was dropped", j.ID)
				}
			}
		})
	}
}

func TestImportChecksAllowances(t *testing.T) {
	source := newTestCell(t, allowanceLimits(1<<30, 1<<30))
	source.must(&engine.PolicyFact{Policy: cellPolicy()})
	for n := range byte(30) {
		source.attemptRandomJob(n)
	}
	source.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	records, _, end, err := source.s.Export(testLane, engine.Cursor{}, 1<<20, 1000)
	if err != nil {
		t.Fatal(err)
	}
	// Too small for the backlog, and for finished jobs.
	for _, size := range []int64{512, 16 << 10} {
		for name, limits := range map[string]engine.Limits{
			"memory": allowanceLimits(size, 1<<30), "disk": allowanceLimits(1<<30, size),
		} {
			target := newTestCell(t, limits)
			target.must(cellStage(2))
			r := target.do(&engine.ImportFact{
				Lane: testLane, Move: siteMove, End: end, Records: records.Bytes,
			})
			limit, ok := errors.AsType[*cell.LimitError](r.Err)
			if !ok || !strings.Contains(limit.Remedy, name) {
				t.Errorf("%d bytes of %s: got %v", size, name, r.Err)
			}
		}
	}
}
