package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"runtime/metrics"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// backlog holds one state with slabs and one without. Both get the same entries.
type backlog struct {
	t             *testing.T
	d             *rand.Rand
	with, without *engine.State
	jobs, front   uint64 // submitted, and the next to be granted
}

func (b *backlog) submission(n uint64) *engine.SubmitFact {
	size := []int{0, 10, 200, 200, 200, 200, 1500, 3000}[n*7919%8]
	if n/500%2 == 0 {
		size = 200 // so that some slabs are full
	}
	payload := engine.Payload{Kind: engine.PayloadData, Data: bytes.Repeat([]byte{byte(n)}, size)}
	f := &engine.SubmitFact{
		ID: largeStateJobID(n), Tenant: largeStateTenant(n / 300 % 2),
		Class: cell.ClassBatch, Packed: n%5 != 0,
		BodyHash: [16]byte{byte(n)},
		Spec: engine.Spec{
			Operation: cell.Operation(fmt.Sprint("op-", n%3)), Retention: time.Minute,
			Content: engine.Parts{Payload: payload}.Pack(),
		},
	}
	if n%4 != 0 {
		f.Spec.Key = fmt.Sprint("key-", n)
	}
	switch n % 97 {
	case 1:
		f.Spec.Deadline = start + 1000*second
	case 2:
		f.Spec.Keys = []cell.ConcurrencyKey{{Key: "account", Max: 2}}
	}
	return f
}

func (b *backlog) fact(rising bool) engine.Fact {
	n := b.d.Uint64N(b.jobs + 1)
	tenant := b.submission(n).Tenant
	switch roll := b.d.IntN(100); {
	case roll < 5 || rising && roll < 80:
		b.jobs++
		return b.submission(b.jobs)
	case roll < 8 || roll == 80:
		return b.submission(n) // a repetition
	case roll < 10 || roll == 81:
		return &engine.PriorityFact{ID: largeStateJobID(n), Tenant: tenant, Priority: 1}
	case roll%2 == 0:
		return &engine.CancelFact{ID: largeStateJobID(n), Tenant: tenant}
	default:
		b.front = min(b.front+1, b.jobs)
		return &engine.GrantFact{ID: largeStateJobID(b.front), Lease: engine.Lease{Session: "s"}}
	}
}

// apply goes through the log's bytes, and overwrites them afterwards, as the log's owner may.
func (b *backlog) apply(facts ...engine.Fact) {
	var results []string
	for _, s := range []*engine.State{b.with, b.without} {
		data := engine.AppendEntry(nil, &engine.Entry{Time: start, Facts: facts})
		e, err := engine.DecodeEntry(data)
		if err != nil {
			b.t.Fatal(err)
		}
		var seen []string
		a := s.ApplyObserved(s.Index()+1, e, func(_ engine.Fact, j *engine.Job) {
			if j != nil {
				seen = append(seen, fmt.Sprint(j.ID, j.State, j.Bytes()))
			}
		})
		results = append(results, fmt.Sprint(a.Results, seen))
		if s == b.with {
			clear(data)
		}
	}
	if results[0] != results[1] {
		b.t.Fatalf("with shelves %s\nwithout %s", results[0], results[1])
	}
}

// orders returns a lane's jobs as each way of reading finds them.
func orders(l *engine.Lane) (after, listed, walked []uint64) {
	for j := l.After(0); j != nil; j = l.After(j.Seq) {
		after = append(after, j.Seq)
	}
	l.List(0, func(j *engine.Job) bool {
		listed = append(listed, j.Seq)
		return true
	})
	slices.Reverse(listed)
	var w engine.Walk
	for j := w.Next(l); j != nil; j = w.Next(l) {
		walked = append(walked, j.Seq)
	}
	return after, listed, walked
}

func (b *backlog) compare() {
	if err := b.with.Check(); err != nil || b.with.Hash() != b.without.Hash() {
		b.t.Fatalf("the states differ, or: %v", err)
	}
	for _, l := range b.with.Lanes() {
		want, _, _ := orders(b.without.Lane(l.ID))
		after, listed, walked := orders(l)
		if !slices.Equal(after, want) || !slices.Equal(listed, want) ||
			!slices.Equal(walked, want) {
			b.t.Fatalf("%v has %d jobs; found %d, listed %d, walked %d",
				l.ID, len(want), len(after), len(listed), len(walked))
		}
	}
}

// TestSlabsDoNotChangeBehavior grows and shrinks a backlog during snapshots and inspections. Each
// round continues from the previous round's restored state.
func TestSlabsDoNotChangeBehavior(t *testing.T) {
	b := &backlog{
		t: t, d: rand.New(rand.NewPCG(1, 2)),
		with: newLargeState(t, 0).s, without: newLargeState(t, 0).s,
	}
	b.without.ShelveNone()
	restoredShelved := 0
	for round := range testenv.Size(3, 9) {
		want, inspection := b.with.Hash(), b.with.Inspect()
		snapshot, err := b.with.BeginSnapshot()
		var saved []byte
		for step, inspected := 0, false; step < 200 || err == nil || !inspected; step++ {
			facts := make([]engine.Fact, 1+b.d.IntN(30))
			for i := range facts {
				facts[i] = b.fact(round%3 != 2)
			}
			b.apply(facts...)
			if saved, err = snapshot.Next(saved); err != nil && !errors.Is(err, io.EOF) {
				t.Fatal(err)
			}
			inspected = inspected || inspection.Step(200, func(*engine.Job) error { return nil })
		}
		in := bytes.NewReader(saved)
		marked, err := restoreParallel(in, runConcurrently)
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(marked.Check(), inspection.Err())
		if err != nil || marked.Hash() != want {
			t.Fatalf("round %d: the snapshot differs from the state at its mark: %v", round, err)
		}
		b.compare()
		b.with, err = engine.Restore(engine.DefaultLimits(), bytes.NewReader(snapshotOf(t, b.with)))
		if err != nil {
			t.Fatal(err)
		}
		b.compare()
		restoredShelved = max(restoredShelved, min(marked.Shelved(), b.with.Shelved()))
	}
	if restoredShelved < testenv.Size(500, 2000) {
		t.Errorf("at most %d jobs were restored into slabs", restoredShelved)
	}
}

// scannedBytes returns how much of the heap the garbage collector scans.
func scannedBytes() int64 {
	runtime.GC()
	sample := []metrics.Sample{{Name: "/gc/scan/heap:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64()) //nolint:gosec // below 2^63
}

func TestTheCollectorDoesNotWalkABacklog(t *testing.T) {
	testenv.NeedFull(t, "it restores 100,000 jobs twice")
	const jobs = 100_000
	c := newLargeState(t, 0)
	before := scannedBytes()
	c.submitPlain(0, jobs)
	for _, when := range []string{"submitted", "restored"} {
		if each := (scannedBytes() - before) / jobs; each > 4 {
			t.Errorf("the collector scans %d bytes for each job that was %s", each, when)
		}
		var err error
		c.s, err = engine.Restore(engine.DefaultLimits(), bytes.NewReader(snapshotOf(t, c.s)))
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Turning a backlog into records would make the garbage collector delay the cell's other tenants.
func TestMigrationKeepsABacklogInSlabs(t *testing.T) {
	const jobs = 600
	a, b := newTestCell(t, currentLimits()), newTestCell(t, currentLimits())
	a.must(&engine.PolicyFact{Policy: cellPolicy()})
	var ids []cell.JobID
	for i := range jobs {
		ids = append(ids, a.submit(fmt.Sprint("key-", i)))
	}
	b.must(cellStage(2))
	a.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	b.s.AdvanceDigest(testLane, 1) // complete before the first import
	a.s.AdvanceDigest(testLane, jobs/2)
	a.copyTo(b)
	for _, i := range []int{100, jobs - 100} { // before and after the digest's position
		a.run(ids[i])
	}
	a.copyTo(b)
	var sums []engine.LaneDigest
	for _, x := range []*testCell{a, b} {
		x.s.AdvanceDigest(testLane, 2*jobs)
		sum, done := x.s.Digest(testLane)
		if n := x.s.Shelved(); !done || n < jobs*3/4 {
			t.Errorf("%d of %d jobs are in slabs, and the digest is complete: %v", n, jobs, done)
		}
		sums = append(sums, sum)
	}
	if sums[0] != sums[1] {
		t.Error("the digests differ")
	}
}
