package world

import (
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// logOf returns an attempt's log text, which includes the attempt number and the tenant's marker.
func (m *model) logOf(id string, attempt int32) string {
	return fmt.Sprintf("%s logged by %s/%d", m.markerOf(id), id, attempt)
}

// attemptSummary holds the fields that must not change once an attempt has ended.
type attemptSummary struct {
	outcome engine.AttemptOutcome
	worker  string
	started cell.Instant
	ran     time.Duration
	err     string
}

// checkHistory checks that a job has its first and latest attempts wherever it is seen, and that
// one that has ended does not change.
func (m *model) checkHistory(known *job, j *engine.Job) {
	const invariant = "a job keeps its first and latest attempts"
	all := j.Attempts()
	if len(all) != min(int(j.Attempt), engine.AttemptsKept) {
		m.fail(invariant, "%v has %d of %d", j.ID, len(all), j.Attempt)
	}
	if known.gone || known.attempts == nil { // a restore may bring back an earlier state
		known.attempts = map[int32]attemptSummary{}
	}
	for i, a := range all {
		if i == 0 && a.Number != 1 || i > 0 && a.Number <= all[i-1].Number ||
			i == len(all)-1 && a.Number != j.Attempt {
			m.fail(invariant, "%v has attempt %d of %d at %d", j.ID, a.Number, j.Attempt, i)
		}
		now := attemptSummary{a.Outcome, a.Worker, a.Started, a.Ran, a.Error}
		if was, ok := known.attempts[a.Number]; ok && was != now {
			m.fail(invariant, "attempt %d of %v was %v, and is %v", a.Number, j.ID, was, now)
		}
		resumable := a.Outcome == engine.AttemptLost || a.Outcome == engine.AttemptCrashed
		if a.Outcome != engine.AttemptRunning && !resumable {
			known.attempts[a.Number] = now
		}
	}
}

// checkLogs checks the attempts in a response to GetJob. Every failure is reported with a log.
func (w *world) checkLogs(req *pb.GetJobRequest, j *pb.Job) {
	for _, a := range j.GetAttempts() {
		expected := a.GetLogBytes() > 0 ||
			a.GetOutcome() == pb.AttemptOutcome_ATTEMPT_OUTCOME_FAILED && a.GetWorker() != "" &&
				!a.GetLogDropped()
		own := strings.HasSuffix(a.GetLog(), fmt.Sprintf("%s/%d", j.GetId(), a.GetNumber()))
		if own != (expected && req.GetIncludeLogs()) || !own && a.GetLog() != "" {
			w.fail("a failed attempt has its own log", "%s has %v", j.GetId(), a)
		}
	}
}
