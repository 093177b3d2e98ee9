package recorder

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// bill copies the cells' records, and returns each tenant's direct time and the time of all slots.
func (a *testArchive) bill(cells ...*recordedCell) string {
	offers := Offers{}
	for i, w := range cells {
		maps.Copy(offers, w.offersOf(cell.ID(fmt.Sprint("cell-", i))))
	}
	if err := a.pull(0, offers); err != nil {
		a.t.Fatal(err)
	}

	direct, total := map[cell.TenantID]time.Duration{}, costing.Money(0)
	for _, pool := range a.usage(nil).Pools {
		report := pool.Report(3600)
		total += report.Total
		for _, l := range report.Lines {
			direct[l.Tenant] += time.Duration(l.Direct) * second
		}
	}
	maps.DeleteFunc(direct, func(_ cell.TenantID, d time.Duration) bool { return d == 0 })
	return fmt.Sprint(strings.TrimPrefix(fmt.Sprint(direct), "map"), " of ",
		time.Duration(total)*second)
}

// reopen restarts the replica from a snapshot of the present.
func (w *recordedCell) reopen() {
	w.Close()
	w.Recorder = Open(w.config)
	w.Restore(w.state)
}

func TestRunningAttemptIsBilledOnce(t *testing.T) {
	for name, meanwhile := range map[string]func(*recordedCell){
		"nothing":                   func(*recordedCell) {},
		"a crash":                   func(w *recordedCell) { w.crash(0); w.restart() },
		"a restart from a snapshot": (*recordedCell).reopen,
		"a new replica":             (*recordedCell).loseDisk,
	} {
		run(t, func(t *testing.T, w *recordedCell) {
			a, long, private := newTestArchive(t), w.job("acme"), w.job("globex")
			own := grant(private)
			own.Lease.Private = true
			w.apply(0, long, grant(long), private, own)
			w.work("globex", 1, second)

			for _, at := range []time.Duration{16 * second, 70 * time.Minute, 150 * time.Minute} {
				w.apply(midnight.Add(at).Sub(w.now))
				want := fmt.Sprintf("[acme:%v globex:1s]", at)
				got, _, _ := strings.Cut(a.bill(w), " of ")
				equal(t, name, got, want)

				meanwhile(w)
				w.apply(second)
			}

			w.apply(59*second, outcome(long, 1, engine.OutcomeSuccess, 151*time.Minute))
			w.apply(time.Hour)
			got, _, _ := strings.Cut(a.bill(w), " of ")
			equal(t, name, got, "[acme:2h31m0s globex:1s]")
		})
	}
}

func TestEndOfAnAttemptReplacesItsTimeSoFar(t *testing.T) {
	const ran = 90 * time.Minute
	for name, c := range map[string]struct {
		end  func(*engine.SubmitFact) engine.Fact
		want string
	}{
		"a failure": {func(j *engine.SubmitFact) engine.Fact {
			return outcome(j, 1, engine.OutcomeFailure, ran)
		}, "0/5400"},
		"a shorter run": {func(j *engine.SubmitFact) engine.Fact {
			return outcome(j, 1, engine.OutcomeSuccess, second)
		}, "1/0"},
		"a cancellation": {func(j *engine.SubmitFact) engine.Fact {
			return &engine.CancelFact{ID: j.ID, Tenant: "acme", Charged: 5400e6}
		}, "5400/0"},
		"the tenant's deletion": {func(*engine.SubmitFact) engine.Fact {
			return &engine.EraseFact{Tenant: "acme", Epoch: 17}
		}, "5400/0"},
	} {
		for _, restarts := range []bool{false, true} {
			run(t, func(t *testing.T, w *recordedCell) {
				j := w.job("acme")
				w.apply(0, j, grant(j))
				w.apply(ran)
				equal(t, name, w.cost(0, day), "1h30m0s, acme 5400/0/0 1 of 1")

				if restarts {
					w.reopen()
					w.apply(0)
				}
				w.apply(0, c.end(j))
				w.apply(time.Hour)
				equal(t, name, w.cost(0, day), "2h30m0s, acme "+c.want+"/0 1 of 1")
			})
		}
	}
}

func TestResumedAttemptIsBilledOnce(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		run(t, func(t *testing.T, w *recordedCell) {
			j := w.job("acme")
			resume := grant(j)
			resume.Resume, resume.Lease.Token = true, engine.Token{Epoch: 1, Attempt: 1}
			w.apply(0, j, grant(j))
			w.apply(20*second, outcome(j, 1, engine.OutcomeLoss, 20*second), resume)
			if restarts {
				w.reopen()
				w.apply(0)
			}

			w.apply(5 * second)
			equal(t, "running", w.cost(0, day), "25s, acme 5/20/0 1 of 1")
			w.apply(5*second, outcome(j, 1, engine.OutcomeSuccess, 30*second))
			equal(t, "ended", w.cost(0, day), "30s, acme 10/20/0 1 of 1")
		})
	}
}

// The worker has probably died too, and its lease is about to expire.
func TestOutageIsNotBilledToARunningAttempt(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		j := w.job("acme")
		w.apply(0, j, grant(j))
		w.apply(10 * second)
		w.reopen()
		w.now = w.now.Add(8 * time.Hour)
		w.apply(0)
		w.apply(5 * second)
		equal(t, "cost", w.cost(0, day), "15s, acme 15/0/0 1 of 1")
		equal(t, "files", len(w.files(sumsSuffix)), 2)
	})
}

func TestOutagesStayUnbilled(t *testing.T) {
	for first, stop := range map[string]func(*recordedCell){
		"a stop": (*recordedCell).reopen, "a restore": (*recordedCell).loseDisk,
	} {
		for then, restart := range map[string]func(*recordedCell){
			"a replay":   (*recordedCell).restart,
			"a snapshot": (*recordedCell).reopen,
			"an outage":  func(w *recordedCell) { w.reopen(); w.now = w.now.Add(2 * time.Hour) },
		} {
			run(t, func(t *testing.T, w *recordedCell) {
				j := w.job("acme")
				w.apply(0, j, grant(j))
				w.apply(10 * second)
				stop(w)
				w.now = w.now.Add(100 * second)

				for _, want := range []string{"[acme:15s]", "[acme:20s]", "[acme:25s]"} {
					w.apply(0)
					w.apply(5 * second)
					got, _, _ := strings.Cut(newTestArchive(t).bill(w), " of ")
					equal(t, first+", then "+then, got, want)
					restart(w)
				}
			})
		}
	}
}

var (
	movingLane = cell.Lane{Tenant: "hooli", Class: cell.ClassBatch}
	testMove   = cell.Move{Migration: "m", Attempt: 1}
)

func setMode(m cell.Mode, epoch cell.Epoch) engine.Fact {
	return &engine.ModeFact{Lane: movingLane, Mode: m, Epoch: epoch, Move: testMove}
}

// handOver copies movingLane to another cell, and opens it there.
func (w *recordedCell) handOver(to *recordedCell) {
	to.apply(0, &engine.StageFact{
		Lane: movingLane, Move: testMove, Epoch: 2,
		Policy: tenancy.TenantPolicy{Tenant: "hooli", Weight: cell.WeightDefault, Epoch: 1},
	})
	w.apply(0, &engine.TrackFact{Lane: movingLane, Move: testMove}, setMode(cell.ModeFenced, 3))
	for {
		from := to.state.Lane(movingLane).Cursor
		records, _, next, err := w.state.Export(movingLane, from, 1<<16, 1000)
		w.must(err)
		if next == from {
			break
		}
		to.apply(0, &engine.ImportFact{
			Lane: movingLane, Move: testMove, Begin: from, End: next, Records: records.Bytes,
		})
	}
	to.apply(0, setMode(cell.ModeOpen, 4))
}

func TestMovedAttemptsAreBilledOnce(t *testing.T) {
	for _, sourceLost := range []bool{false, true} {
		run(t, func(t *testing.T, source *recordedCell) {
			a, target := newTestArchive(t), newRecordedCell(t)
			pass := func(d time.Duration) { source.apply(d); target.apply(d) }

			// Both cells are full, so the target's own slots cannot cover the time before the move.
			var ends []engine.Fact
			source.apply(0, policy("hooli", 0))
			for range 10 {
				j := source.job("hooli")
				source.apply(0, j, grant(j))
				ends = append(ends, outcome(j, 1, engine.OutcomeSuccess, 2*time.Hour))
			}
			target.jobs = 100
			source.apply(90 * time.Minute)
			target.work("globex", 10, 90*time.Minute)
			equal(t, "before", a.bill(source, target), "[globex:15h0m0s hooli:15h0m0s] of 30h0m0s")

			source.handOver(target)
			if !sourceLost {
				source.apply(0, setMode(cell.ModeStandby, 4))
				pass(15 * time.Minute)
				equal(t, "moved", a.bill(source, target), "[globex:15h0m0s hooli:17h30m0s] of 35h0m0s")
			} else {
				target.apply(15 * time.Minute)
				equal(t, "lost", a.bill(source, target), "[globex:15h0m0s hooli:17h30m0s] of 32h30m0s")
			}

			target.apply(15*time.Minute, ends...)
			got, _, _ := strings.Cut(a.bill(source, target), " of ")
			equal(t, "ended", got, "[globex:15h0m0s hooli:20h0m0s]")
		})
	}
}

// A restored lease may be days old, and its attempt may have been billed already.
func TestArrivalWithoutASourceAddsNoCost(t *testing.T) {
	run(t, func(t *testing.T, backup *recordedCell) {
		target, j := newRecordedCell(t), backup.job("hooli")
		backup.apply(0, policy("hooli", 0), j, grant(j))
		target.apply(3 * time.Hour)
		backup.handOver(target)
		target.apply(6 * second)
		equal(t, "bill", newTestArchive(t).bill(target), "[hooli:6s] of 30h1m0s")
	})
}
