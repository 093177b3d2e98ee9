package cause

import (
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// This file compares tenants' run times on one operation. If most of them have risen, the cause is
// something that the jobs share, and no tenant is to blame.

const (
	// witnessesMax limits the tenants that are compared. They are a sample of the active ones.
	witnessesMax = 16
	// Jobs are slow if they take slowMin times as long as usual. Apart from the slowest tenant, they
	// must have taken as long as slowRunsMin further jobs, which chance rarely explains.
	slowMin, slowRunsMin = 1.7, 2
	// voteMax limits one tenant's part of those jobs, so that no flood or hang outweighs the others.
	voteMax = 4.0
	// Jobs are healthy below healthyMax times their usual run time.
	healthyMax = 1.4
	// usualRunMin is the shortest usual run time, in seconds. Shorter jobs vary with the network.
	usualRunMin = 0.02
	// Finished jobs are recent for recentSpan or recentRuns run times, whichever is longer. The usual
	// run time covers about usualRuns jobs, and needs usualRunsMin.
	recentSpan, recentRuns  = 5 * time.Second, 3
	usualRuns, usualRunsMin = 10_000, 3
	// A mean of about fewRuns jobs is too low, because the shortest ones finish first.
	fewRuns = 10
	// slowSpanMax is how long a slowdown lasts before its run times begin to count as usual.
	slowSpanMax = time.Hour
	// faded is the number of recent jobs, or run times, below which a tenant gives no evidence.
	faded = 0.3
)

// runSum is the run time of some jobs.
type runSum struct{ seconds, jobs float64 }

func (s *runSum) add(seconds float64) {
	s.seconds += seconds
	s.jobs++
}

func (s *runSum) scale(factor float64) {
	s.seconds *= factor
	s.jobs *= factor
}

func (s *runSum) mean() float64 { return s.seconds / max(faded, s.jobs) }

// learn adds a job to a usual run time.
func (s *runSum) learn(ran time.Duration) {
	if s.jobs >= usualRuns {
		s.scale(0.5)
	}
	s.add(ran.Seconds())
}

// witness is one tenant's jobs of an operation.
type witness struct {
	tenant                 cell.TenantID
	usual, recent, running runSum
}

// RunTimes follows the run times of one operation. The zero value has seen no job.
type RunTimes struct {
	witnesses      []witness
	usual, running runSum
	succeeded      bool // a job has, since the last review
	slowFor        time.Duration
	tenantsMax     int32 // since the operation became slow
	frozen         bool  // the usual figures stand still
	// unsampled is the majority of healthy jobs among the recent ones of tenants outside the sample.
	unsampled float64
}

// Slowdown describes an operation whose jobs take far longer than usual for most of its tenants.
type Slowdown struct {
	Operation cell.Operation
	// Run includes the running jobs, so it is a lower limit.
	Run, UsualRun time.Duration
	Held          float32 // slots
	Tenants       int32   // in the sample, whose jobs are slow
	// TenantsMax is the most that Tenants has been, because small tenants have a job only at times.
	TenantsMax int32
	// Suspected is set if the operation may be turning slow, which is enough to postpone blame.
	Suspected bool
	// Budgeted is set if a concurrency budget limits its running jobs.
	Budgeted bool
}

// Seen reports whether some jobs are slow now. A slowdown outlasts its evidence.
func (s *Slowdown) Seen() bool {
	return s.Tenants > 0 && s.Run.Seconds() >= slowMin*max(usualRunMin, s.UsualRun.Seconds())
}

// witness returns a tenant's record, or nil if the sample is full.
func (t *RunTimes) witness(id cell.TenantID) *witness {
	for i := range t.witnesses {
		if t.witnesses[i].tenant == id {
			return &t.witnesses[i]
		}
	}
	if len(t.witnesses) == witnessesMax {
		return nil
	}

	t.witnesses = append(t.witnesses, witness{tenant: id})
	return &t.witnesses[len(t.witnesses)-1]
}

// Forget drops a deleted tenant.
func (t *RunTimes) Forget(id cell.TenantID) {
	t.witnesses = slices.DeleteFunc(t.witnesses, func(w witness) bool { return w.tenant == id })
}

// Recall counts a job that succeeded before the statistics began.
func (t *RunTimes) Recall(id cell.TenantID, ran time.Duration) { t.learn(t.witness(id), ran) }

func (t *RunTimes) learn(w *witness, ran time.Duration) {
	t.usual.learn(ran)
	if w != nil {
		w.usual.learn(ran)
	}
}

// Finish counts an attempt that ran to its end. Only successes are usual, because failures include
// timeouts.
func (t *RunTimes) Finish(id cell.TenantID, ran time.Duration, succeeded bool) {
	w := t.witness(id)
	switch usual := max(usualRunMin, t.usual.mean()); {
	case w != nil:
		w.recent.add(ran.Seconds())
	case ran.Seconds() < healthyMax*usual:
		t.unsampled++
	case ran.Seconds() > slowMin*usual:
		t.unsampled--
	}

	t.succeeded = t.succeeded || succeeded
	if succeeded && !t.frozen {
		t.learn(w, ran)
	}
}

// Running counts a running job for the next review.
func (t *RunTimes) Running(id cell.TenantID, soFar time.Duration) {
	t.running.add(soFar.Seconds())
	if w := t.witness(id); w != nil {
		w.running.add(soFar.Seconds())
	}
}

// expected returns how many jobs would usually have finished in a tenant's recent run time.
func (t *RunTimes) expected(w *witness) float64 {
	usual := w.usual.mean()
	if w.usual.jobs < fewRuns {
		usual = max(usual, t.usual.mean())
	}
	usual = max(usualRunMin, usual) * (1 + fewRuns/max(1, t.usual.jobs))

	// Running jobs are evidence only beyond their usual time.
	overrun := max(0, w.running.seconds-usual*w.running.jobs)
	return (w.recent.seconds + overrun) / usual
}

// Review compares the tenants after some time has passed, and reports whether the operation is slow.
// It stays slow until healthy jobs show otherwise, because a limit may leave only one running.
// queued says whether any job of the cell is waiting.
func (t *RunTimes) Review(elapsed time.Duration, queued bool) (s Slowdown, slow bool) {
	var healthy, unclear int32
	var excess, largest float64
	var recent runSum
	for i := range t.witnesses {
		w := &t.witnesses[i]
		more := t.expected(w) - slowMin*w.recent.jobs
		vote := max(-voteMax, min(more, voteMax))
		excess += vote
		largest = max(largest, vote)
		recent.seconds += w.recent.seconds
		recent.jobs += w.recent.jobs

		switch {
		case more > max(faded, w.recent.jobs/2):
			s.Tenants++
		case w.recent.jobs <= faded:
		case t.expected(w) < healthyMax*w.recent.jobs:
			healthy++
		default:
			unclear++
		}
	}

	// Tenants whose jobs hang never leave the sample, so they may be few and yet fill it.
	healthy += int32(max(0, min(t.unsampled, witnessesMax)))

	most := s.Tenants > max(1, healthy+unclear)
	begins := t.usual.jobs >= usualRunsMin && most && excess-largest > slowRunsMin
	// Cancelling the hung jobs removes their evidence, so a recovery needs a new success.
	recovered := t.succeeded && healthy > 0 && (healthy >= s.Tenants || excess <= largest)
	slow = begins || (t.slowFor > 0 && !recovered)
	s.Suspected = s.Tenants+unclear > max(1, healthy)
	t.slowFor += elapsed
	t.tenantsMax = max(t.tenantsMax, s.Tenants)
	if !slow {
		t.slowFor, t.tenantsMax = 0, 0
	}
	s.TenantsMax = t.tenantsMax

	// Longer run times become the usual ones at once if they delay nobody.
	t.frozen = queued && (slow || s.Tenants > max(1, healthy)) && t.slowFor <= slowSpanMax

	s.Run = seconds(max(recent.mean(), t.running.mean()))
	s.UsualRun = seconds(t.usual.mean())
	s.Held = float32(t.running.jobs)
	t.pass(elapsed)
	return s, slow
}

// pass ages the evidence, and makes room in a full sample.
func (t *RunTimes) pass(elapsed time.Duration) {
	if len(t.witnesses) == witnessesMax {
		t.witnesses = slices.DeleteFunc(t.witnesses, func(w witness) bool {
			return w.running.jobs+w.recent.jobs < faded
		})
	}

	kept := math.Exp(-elapsed.Seconds() / max(recentSpan.Seconds(), recentRuns*t.usual.mean()))
	for i := range t.witnesses {
		t.witnesses[i].recent.scale(kept)
		t.witnesses[i].running = runSum{}
	}
	t.unsampled *= kept
	t.running, t.succeeded = runSum{}, false
}

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }
