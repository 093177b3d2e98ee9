package recorder

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/history/hours"
)

// report logs that two of acme's jobs are overdue.
func (w *recordedCell) report(c cause.Reason, neighbour cell.TenantID, weight int64) {
	e, err := engine.DecodeEntry(engine.AppendEntry(nil, &engine.Entry{
		Time: w.now, Lateness: []engine.Lateness{{
			Lane: cell.Lane{Tenant: "acme", Class: cell.ClassBatch}, Overdue: 2, PPM: 950_000,
			Cause: uint8(c), Neighbour: neighbour, Weight: weight,
		}},
	}))
	w.must(err)
	w.log = append(w.log, e)
	w.Apply(w.state, uint64(2*len(w.log)), e)
}

func (w *recordedCell) waits(tenant cell.TenantID) (all []string) {
	records, err := w.Tenant(w.t.Context(), tenant, midnight)
	w.must(err)
	for _, r := range records {
		if l := r.Lanes[1]; l != nil {
			all = append(all, fmt.Sprintf("%d on time, %d late, %d overdue: %v %s",
				l.OnTime, l.Late, l.Overdue, l.Cause, l.Neighbour))
		}
	}
	return all
}

func TestWaitsAreCountedOnceAfterAnyCrash(t *testing.T) {
	for crashAt := range 7 {
		run(t, func(t *testing.T, w *recordedCell) {
			long, late, cancelled := w.job("acme"), w.job("acme"), w.job("acme")
			for i, step := range []func(){
				func() { w.apply(0, long, grant(long), late, cancelled) },
				// The job's second wait begins when it is requeued, not when it was submitted.
				func() {
					w.apply(10*time.Minute, outcome(long, 1, engine.OutcomeRelease, 10*time.Minute))
				},
				func() {
					w.apply(time.Second, grant(long))
					w.report(cause.Fault, "", 2)
					w.Sync()
				},
				func() { w.report(cause.Neighbour, "globex", 3); w.report(cause.Unknown, "", 9) },
				func() { w.apply(time.Hour); w.report(cause.NoWorker, "", 1) },
				func() {
					w.apply(0, grant(late), &engine.CancelFact{Tenant: "acme", ID: cancelled.ID})
				},
			} {
				step()
				if i == crashAt {
					w.crash(0)
					w.restart()
				}
			}
			equal(t, "acme", w.waits("acme"), []string{
				"2 on time, 0 late, 2 overdue: neighbour globex",
				"0 on time, 2 late, 0 overdue: no_worker ",
			})
			equal(t, "globex", w.waits("globex"), nil)
		})
	}
}

// crowdedHour gives the nth tenant n jobs that start on time.
func crowdedHour(tenants int64) *sums {
	s := &sums{Hour: costing.Hour{Recorded: time.Hour}}
	for n := range tenants {
		lane := cell.Lane{Tenant: cell.TenantID(fmt.Sprint("tenant-", n)), Class: cell.ClassBatch}
		s.Waits = append(s.Waits, &laneWaits{Lane: lane, Waits: hours.Waits{OnTime: n}})
		s.Hour.Lanes = append(s.Hour.Lanes, &costing.Usage{
			Payer: costing.Payer{Tenant: lane.Tenant}, Class: lane.Class, Direct: 1e9,
			Jobs: n, OnTime: n,
		})
	}
	return s
}

// An hour that seemed to be without the tenant's jobs would count as kept.
func TestDamageNeverHidesATenant(t *testing.T) {
	const tenants, id = 2 * rowsPerPart, "tenant-77"
	dir := t.TempDir()
	b, _ := crowdedHour(tenants).encode()
	whole, err := decodeSums(b)
	equal(t, "rows", []any{len(whole.Waits), len(whole.Hour.Lanes), err},
		[]any{tenants, tenants, nil})
	read := 0
	for bit := range 8 * 40 {
		b[bit/8] ^= 1 << (bit % 8)
		equal(t, "writing", os.WriteFile(pathOf(dir, midnight, sumsSuffix), b, 0o600), nil)
		b[bit/8] ^= 1 << (bit % 8)
		if s, err := readSumsOf(dir, midnight, id); err == nil {
			read++
			equal(t, "its hour", s.recordOf(midnight, id), whole.recordOf(midnight, id))
		}
	}
	equal(t, "damage to other parts does no harm", read > 0, true)
}

func FuzzDecodeSums(f *testing.F) {
	b, _ := crowdedHour(2).encode()
	f.Add(b)
	b, _ = crowdedHour(2).pack()
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := decodeSums(b); err == nil {
			_, err = s.encode()
			equal(t, "encoding it again", err, nil)
		}
	})
}

// BenchmarkTenantMonth reads one tenant's 720 hours out of a small cell and a large one.
func BenchmarkTenantMonth(b *testing.B) {
	for _, tenants := range []int64{100, 10_000} {
		b.Run(fmt.Sprint(tenants), func(b *testing.B) {
			dir := b.TempDir()
			if err := writeSums(dir, midnight, crowdedHour(tenants)); err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				for range 720 {
					if _, err := readSumsOf(dir, midnight, "tenant-77"); err != nil {
						b.Fatal(err)
					}
				}
			}
			files, _ := list(dir, sumsSuffix)
			b.ReportMetric(float64(totalBytes(files))/float64(tenants), "B/lane-hour")
		})
	}
}

func TestTheTimeBeyondTheTargetDecidesTheCauseOfAnHour(t *testing.T) {
	part := func(r cause.Reason, millis int64) engine.LatePart {
		return engine.LatePart{Cause: uint8(r), Millis: millis}
	}
	wait := []engine.LatePart{part(cause.OwnVolume, 55_000), part(cause.NoWorker, 20_000)}

	run(t, func(t *testing.T, w *recordedCell) {
		w.apply(0, w.job("acme"), w.job("acme"))
		w.apply(time.Minute)
		e, err := engine.DecodeEntry(engine.AppendEntry(nil, &engine.Entry{
			Time: w.now, Lateness: []engine.Lateness{{
				Lane: cell.Lane{Tenant: "acme", Class: cell.ClassBatch}, Overdue: 2, PPM: 950_000,
				Cause: uint8(cause.OwnVolume), Weight: 5, Wait: wait,
				EndedParts:   []engine.LatePart{part(cause.OwnVolume, 20_000)},
				OverdueParts: []engine.LatePart{part(cause.NoWorker, 15_000)},
			}, {
				Lane: cell.Lane{Tenant: "globex", Class: cell.ClassBatch}, Wait: wait, // not late yet
			}},
		}))
		w.must(err)
		w.log = append(w.log, e)
		w.Apply(w.state, uint64(2*len(w.log)), e)

		if all := w.Backlogs(w.now); len(all) != 2 || all[1].Wait.Total() != 75 {
			t.Errorf("the next leader inherits %v", all)
		}
		if all := w.Backlogs(w.now.Add(time.Second)); all != nil {
			t.Errorf("a much later leader inherits %v", all)
		}

		w.apply(3 * time.Hour)
		w.Sync()
		records, err := w.Tenant(t.Context(), "acme", midnight)
		w.must(err)
		l := records[0].Lanes[1]
		if l.Cause != cause.NoWorker || l.Wait.Text() != "own jobs 55 s, no worker 20 s" ||
			l.Beyond.Text() != "no worker 30 s, own jobs 20 s" {
			t.Errorf("got %+v", l)
		}
	})
}

// A report is sampled before it is logged, so its overdue jobs may have left by then.
func TestOnlyWaitingJobsAreOverdue(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		first, second := w.job("acme"), w.job("acme")
		w.apply(0, first, second)
		w.apply(2*time.Minute, grant(first))
		w.report(cause.NoWorker, "", 2)
		equal(t, "acme", w.waits("acme"), []string{"0 on time, 1 late, 1 overdue: no_worker "})

		w.apply(0, &engine.CancelFact{Tenant: "acme", ID: second.ID})
		w.report(cause.NoWorker, "", 2)
		equal(t, "acme", w.waits("acme"), []string{"0 on time, 2 late, 0 overdue: no_worker "})
	})
}
