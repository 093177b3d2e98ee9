package jobtable

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// CurrentWait returns the wait that a job's handler is in, or nil.
func CurrentWait(j *pb.Job) *pb.WaitRecord {
	waits := j.GetWaits()
	if j.GetState() != pb.JobState_JOB_STATE_DELAYED || len(waits) == 0 {
		return nil
	}

	// A retry leaves a wait pending, and the job may then be in backoff before it gets there again.
	last := waits[len(waits)-1]
	if last.GetResult() != pb.WaitResult_WAIT_RESULT_PENDING ||
		last.GetStartTime().AsTime().Before(j.GetLeaseTime().AsTime()) || AwaitsRetriedAttempt(j) {
		return nil
	}
	return last
}

// Awaited says what a wait is for and when it times out, as in `a wake-up ("approval")`.
func Awaited(w *pb.WaitRecord) string {
	names := slices.Clone(w.GetJobIds())
	for _, id := range w.GetBatchIds() {
		names = append(names, "batch "+id)
	}
	if len(names) == 0 {
		names = []string{"a wake-up"}
	}

	text := fmt.Sprintf("%s (%q)", strings.Join(names, ", "), w.GetName())
	if timeout := w.GetTimeoutTime(); timeout != nil {
		text += ", at most until " + timeout.AsTime().Format(time.RFC3339)
	}
	return text
}

// endedWaitsShown limits the waits that EndedWaits describes. A job can have a thousand.
const endedWaitsShown = 5

// EndedWaits describes the results of a job's latest waits, or returns "" if none has ended.
func EndedWaits(j *pb.Job) string {
	var all []string
	for _, w := range j.GetWaits() {
		if w.GetResult() != pb.WaitResult_WAIT_RESULT_PENDING {
			all = append(all, fmt.Sprintf("%s (%s)", w.GetName(), waitResult(w)))
		}
	}

	if hidden := len(all) - endedWaitsShown; hidden > 0 {
		all = append([]string{display.Plural(hidden, "earlier wait")}, all[hidden:]...)
	}
	return strings.Join(all, ", ")
}

func waitResult(w *pb.WaitRecord) string {
	if w.GetResult() == pb.WaitResult_WAIT_RESULT_WOKEN {
		return "woken"
	}

	var parts []string
	if w.GetResult() == pb.WaitResult_WAIT_RESULT_TIMED_OUT {
		parts = append(parts, "timed out")
	}

	if len(w.GetJobIds())+len(w.GetBatchIds()) > 0 {
		parts = append(parts, display.Number(w.GetSucceeded())+" succeeded")
	}
	if n := w.GetFailed(); n > 0 {
		parts = append(parts, display.Number(n)+" failed")
	}
	if n := w.GetUnfinished(); n > 0 {
		parts = append(parts, display.Number(n)+" unfinished")
	}
	return strings.Join(parts, ", ")
}
