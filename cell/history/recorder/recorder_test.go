package recorder

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sim/replay"
)

const second, day = time.Second, 24 * time.Hour

func TestEveryKindOfAttempt(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		retried, preempted, resumed := w.job("acme"), w.job("acme"), w.job("acme")
		cancelled, expired, private := w.job("globex"), w.job("globex"), w.job("globex")
		expired.Spec.Deadline = midnight.Add(9 * second)
		own := grant(private)
		own.Lease.Private = true
		w.apply(0, retried, preempted, resumed, cancelled, expired, private, own,
			grant(retried), grant(preempted), grant(resumed))
		w.apply(2*second, outcome(retried, 1, engine.OutcomeFailure, 2*second), grant(retried),
			outcome(preempted, 1, engine.OutcomePreempt, 2*second), grant(preempted),
			outcome(resumed, 1, engine.OutcomeLoss, 2*second))
		resume := grant(resumed)
		resume.Resume, resume.Lease.Token = true, engine.Token{Epoch: 1, Attempt: 1}
		w.apply(3*second, outcome(retried, 2, engine.OutcomeSuccess, 3*second),
			outcome(preempted, 2, engine.OutcomeSuccess, 3*second),
			resume, outcome(resumed, 1, engine.OutcomeSuccess, 5*second),
			outcome(private, 1, engine.OutcomeSuccess, 4*second))
		w.apply(time.Minute, grant(cancelled))
		w.apply(7*second, &engine.CancelFact{ID: cancelled.ID, Tenant: "globex", Charged: 7e6})

		jobs, s := w.capture(replay.Window{})
		equal(t, "jobs", jobs,
			"acme 0s+2s, acme 0s+3s, acme 0s+2s, "+
				"globex 0s+7s, globex 0s+4s, acme 2s+3s, acme 2s+3s")
		equal(t, "summary", s, replay.Summary{
			Begins: midnight, Jobs: 7, Estimated: 1, Private: 1, SlotsMin: 10, SlotsMax: 10,
		})
		equal(t, "cost", w.cost(0, day), "1m12s, acme 9/6/0 3 of 3, globex 7/0/0 0 of 1")
	})
}

func TestWindowWithItsBacklog(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		w.work("acme", 1, 4*second)
		running, waiting, inside := w.job("acme"), w.job("acme"), w.job("globex")
		w.apply(0, running, waiting, grant(running))
		w.apply(8*second, inside, outcome(running, 1, engine.OutcomeSuccess, 8*second))
		w.apply(time.Minute, grant(inside), w.job("globex"))
		w.apply(second, outcome(inside, 1, engine.OutcomeSuccess, second))
		window := replay.Window{From: midnight.Add(10 * second), To: midnight.Add(20 * second)}
		jobs, _ := w.capture(window)
		equal(t, "arrivals", jobs, "globex 0s+1s")
		window.Backlog = true
		jobs, _ = w.capture(window)
		equal(t, "with the backlog", jobs, "acme 0s+2s, acme 0s+6s, globex 2s+1s")
	})
}

func TestHoursHaveTheirOwnPart(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		long := w.job("acme")
		w.apply(30*time.Minute, policy("globex", 2), long, grant(long))
		leave := func(m cell.Mode) engine.Fact {
			return &engine.ModeFact{
				Lane: cell.Lane{Tenant: "globex", Class: cell.ClassBatch}, Mode: m, Epoch: 2,
				Move: cell.Move{Migration: "m", Attempt: 1},
			}
		}
		w.apply(45*time.Minute, leave(cell.ModeFenced), leave(cell.ModeStandby))
		w.apply(75 * time.Minute)
		w.Sync()
		w.apply(0, outcome(long, 1, engine.OutcomeSuccess, 2*time.Hour))
		for i, want := range []string{
			"1h0m0s, acme 1800/0/0 1 of 1, globex 0/0/3600 0 of 0",
			"1h0m0s, acme 3600/0/0 0 of 0, globex 0/0/1800 0 of 0",
			"30m0s, acme 1800/0/0 0 of 0",
		} {
			from := time.Duration(i) * time.Hour
			equal(t, from.String(), w.cost(from, from+time.Hour), want)
		}
	})
}

func TestCrashesLoseAndDuplicateNothing(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		r := rand.New(rand.NewPCG(1, 2))
		for range 40 {
			w.apply(second, policy("globex", cell.Rate(r.IntN(3))))
			w.work("acme", 1+r.IntN(3), time.Duration(1+r.IntN(900))*second)
			switch r.IntN(5) {
			case 0:
				w.Sync()
			case 1:
				w.seal() // the ring is ahead of the sums
			case 2:
				w.crash(r.Int64N(3) * 20)
				w.restart()
			}
		}
		jobs, s := w.capture(replay.Window{})
		cost := w.cost(0, day)
		w.config.Dir = t.TempDir() // a replica that never crashed
		w.restart()
		want, _ := w.capture(replay.Window{})
		equal(t, "jobs", jobs, want)
		equal(t, "jobs and gaps", []int{s.Jobs, len(s.Gaps)}, []int{int(w.jobs), 0})
		equal(t, "cost", cost, w.cost(0, day))
	})
}

func TestSnapshots(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		w.apply(0, policy("globex", 1))
		for missed := range 2 {
			w.Close()
			w.Recorder = nil
			for range missed {
				w.work("acme", 1, 5*second)
			}
			w.Recorder = Open(w.config)
			w.Restore(w.state)
			w.work("acme", 1, second)
		}
		_, s := w.capture(replay.Window{})
		equal(t, "gaps", s.Gaps,
			[]replay.Gap{{From: midnight.Add(second), To: midnight.Add(6 * second)}})
		equal(t, "cost", w.cost(0, day), "2s, acme 2/0/0 2 of 2, globex 0/0/2 0 of 0")
	})
}

func TestDamageIsAGap(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		for range 3 {
			w.work("acme", 1, second)
			w.Sync()
		}
		for _, suffix := range []string{eventsSuffix, sumsSuffix} {
			path := pathOf(w.config.Dir, w.files(suffix)[0].begins, suffix)
			b, err := os.ReadFile(path)
			w.must(err)
			b[len(b)/2] ^= 1
			w.must(os.WriteFile(path, b, 0o600))
		}
		jobs, s := w.capture(replay.Window{})
		equal(t, "jobs", jobs, "acme 0s+1s, acme 2s+1s")
		equal(t, "gaps", s.Gaps,
			[]replay.Gap{{From: midnight.Add(second), To: midnight.Add(2 * second)}})
		equal(t, "cost", w.cost(0, day), "0s")
		w.restart()
		equal(t, "cost after a replay", w.cost(0, day), "3s, acme 3/0/0 3 of 3")
	})
}

func TestFloodOverwritesEventsButNotCost(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		w.config.Events.BytesMax = 16 << 10
		w.restart()
		w.work("globex", 1, second)
		for range 20 {
			w.work("acme", 100, second)
			w.seal()
		}
		jobs, s := w.capture(replay.Window{})
		held := totalBytes(w.files(eventsSuffix))
		if held > 16<<10 || held < 12<<10 || strings.Contains(jobs, "globex") || len(s.Gaps) != 1 {
			t.Errorf("the ring has %d bytes and %+v", held, s)
		}
		equal(t, "cost", w.cost(0, day), "21s, acme 2000/0/0 2000 of 2000, globex 1/0/0 1 of 1")
	})
}

func TestRetention(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		w.config.Events.Retention, w.config.Sums.Retention = time.Hour, 2*time.Hour
		w.restart()
		for range 6 {
			w.work("acme", 1, time.Hour)
			w.Sync()
		}
		equal(t, "files", []int{len(w.files(eventsSuffix)), len(w.files(sumsSuffix))}, []int{3, 3})
	})
}

func TestRingShrinksOnAFullDisk(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		w.work("acme", 1, second)
		w.Sync()
		w.room.Store(w.config.FreeMin) // the cell still takes jobs
		<-time.After(2 * roomInterval)
		equal(t, "segments", len(w.files(eventsSuffix)), 0)
		w.room.Store(0)
		w.work("acme", 1, second)
		_, s := w.capture(replay.Window{})
		equal(t, "gaps", s.Gaps, []replay.Gap{{To: w.now}})
		w.room.Store(1 << 40)
		w.work("acme", 1, 3*second)
		jobs, _ := w.capture(replay.Window{})
		equal(t, "jobs", jobs, "acme 0s+3s")
		equal(t, "cost", w.cost(0, day), "5s, acme 5/0/0 3 of 3")
	})
}

func TestHungDiskStopsNothing(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		back := make(chan struct{})
		w.config.Free = func() (int64, error) { <-back; return 1 << 40, nil }
		w.restart()
		w.Sync()
		key := cell.ConcurrencyKey{Key: strings.Repeat("k", blockBytes), Max: 1}
		for range queueBytesMax/blockBytes + 10 {
			j := w.job("acme")
			j.Spec.Keys = []cell.ConcurrencyKey{key}
			w.apply(second, j, &engine.CancelFact{ID: j.ID, Tenant: "acme"})
		}
		close(back)
		began := time.Now()
		_, s := w.capture(replay.Window{})
		if len(s.Gaps) != 1 || s.Jobs+int(s.Gaps[0].To.Sub(s.Gaps[0].From)/second) != int(w.jobs) {
			t.Errorf("jobs and gaps do not add up to %d: %+v", w.jobs, s)
		}
		if took := time.Since(began); took < second {
			t.Errorf("16 MiB were read in %v", took)
		}
	})
}

func TestCostWaitsForASlowDisk(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		back := time.Now().Add(3 * diskTimeout)
		w.config.Free = func() (int64, error) {
			<-time.After(time.Until(back))
			return 1 << 40, nil
		}
		w.restart()
		w.work("acme", 1, second)
		equal(t, "cost", w.cost(0, day), "1s, acme 1/0/0 1 of 1")
	})
}

func TestUnusableDirectory(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		w.config.Dir = filepath.Join(t.TempDir(), "gone", "recorder")
		w.restart()
		w.work("acme", 1, second)
		_, s := w.capture(replay.Window{})
		equal(t, "gaps", s.Gaps, []replay.Gap{{To: w.now}})
		equal(t, "cost", w.cost(0, day), "0s")
	})
}

// BenchmarkJob applies whole jobs, 100 in an entry, with and without the recorder. With -cpu 1 the
// difference includes the writer.
func BenchmarkJob(b *testing.B) {
	for _, tenants := range []int{1, 100, 10_000} {
		for _, on := range []bool{false, true} {
			b.Run(fmt.Sprintf("tenants=%d/recorder=%t", tenants, on), func(b *testing.B) {
				benchmarkJobs(b, tenants, on)
			})
		}
	}
}

func benchmarkJobs(b *testing.B, tenants int, on bool) {
	w, r := newRecordedCell(b), rand.New(rand.NewPCG(1, 2))
	names := make([]cell.TenantID, tenants)
	for i := range names {
		names[i] = cell.TenantID(fmt.Sprintf("tenant-%05d", i))
		w.apply(0, policy(names[i], 0))
	}
	if !on {
		w.Close()
		w.Recorder = nil
	}
	var entries [3][]engine.Fact
	for b.Loop() {
		j := w.job(names[r.IntN(tenants)])
		end := outcome(j, 1, engine.OutcomeSuccess, time.Duration(r.Int64N(int64(second))))
		for i, f := range [...]engine.Fact{j, grant(j), end} {
			entries[i] = append(entries[i], f)
			if len(entries[i]) == 100 {
				w.now = w.now.Add(20 * time.Millisecond)
				w.Apply(w.state, w.state.Index()+1, &engine.Entry{
					Time: w.now.Add(second), Facts: entries[i],
				})
				entries[i] = entries[i][:0]
			}
		}
	}
	w.Sync()
	if on {
		size := float64(totalBytes(w.files(eventsSuffix))) / float64(b.N)
		b.ReportMetric(size, "disk-B/job")
		b.ReportMetric((256<<20)/size, "jobs/256MiB")
		b.ReportMetric(float64(w.files(sumsSuffix)[0].bytes)/float64(tenants), "sums-B/lane")
	}
}

func TestClockJumpDuringAnAttemptKeepsHistory(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		w.work("globex", 1, 4*second)
		j := w.job("acme")
		w.apply(time.Hour, j, grant(j))
		before := w.cost(0, time.Hour)
		const jump = 3 * day // longer than sums are kept
		w.now = w.now.Add(jump)
		w.apply(0, outcome(j, 1, engine.OutcomeSuccess, jump))
		equal(t, "the first hour", w.cost(0, time.Hour), before)
	})
}

// Otherwise every long job would stay in memory, and each save would read its hours again.
func TestSavedHoursLeaveMemory(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		long := w.job("acme")
		w.apply(0, long, grant(long))
		w.apply(150 * time.Minute)
		w.Sync()
		w.apply(0, outcome(long, 1, engine.OutcomeSuccess, 150*time.Minute))
		equal(t, "cost", w.cost(0, day), "2h30m0s, acme 9000/0/0 1 of 1")

		w.Close()
		equal(t, "open hours", len(w.ledger.open), 1)
		equal(t, "hours with unsaved attempts", len(w.ledger.late), 0)
	})
}
