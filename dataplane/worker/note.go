package worker

import (
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// note is a reported attempt that is to be logged.
type note struct {
	attempt *attempt
	result  *pb.OutcomeResult // nil if the cell returned no result
}

// logOutcome logs the outcome of an attempt.
func (s *session) logOutcome(n note) {
	a, r := n.attempt, n.result.GetRejection()
	args := a.logArgs()
	switch {
	case r != nil:
		s.log.Warn("the server did not accept the outcome",
			append(args, "verdict", a.report.verdict.String(),
				"code", r.GetCode(), "reason", r.GetReason(), "message", r.GetMessage())...)
	case a.report.verdict == VerdictFailure:
		err := &attemptError{shortened(a.report.outcome.GetFailure().GetError()), a.report.cause}
		args = append(args, "error", err, "next", nextOf(n.result))
		if n.result.GetState() == pb.JobState_JOB_STATE_FAILED {
			s.log.Error("attempt failed", args...)
		} else {
			s.log.Warn("attempt failed", args...)
		}
	case a.report.verdict == VerdictRelease:
		s.log.Debug("attempt released", args...)
	case a.report.verdict == VerdictWait && n.result.GetState() == pb.JobState_JOB_STATE_FAILED:
		s.log.Error("the job failed, because the server rejected its wait",
			append(args, "wait", a.report.outcome.GetWait().GetName())...)
	case a.report.verdict == VerdictWait:
		s.log.Debug("attempt ended in a wait",
			append(args, "wait", a.report.outcome.GetWait().GetName())...)
	default:
		s.log.Debug("attempt succeeded",
			append(args, "run_time", a.report.outcome.GetRunTime().AsDuration())...)
	}
}

// logArgs returns the attributes for log lines about the attempt.
func (a *attempt) logArgs() []any {
	args := []any{
		"job", a.key.job, "tenant", a.lease.GetTenant(), "operation", a.lease.GetOperation(),
		"attempt", a.numbered(), "class", cell.Class(a.lease.GetClass()).String(),
	}
	if traceparent := a.lease.GetTraceparent(); traceparent != "" {
		args = append(args, "traceparent", traceparent)
	}
	return args
}

// numbered formats the attempt as "2 of 25", ignoring attempts that do not count.
func (a *attempt) numbered() string {
	if most := a.lease.GetAttemptsMax(); most > 0 {
		return fmt.Sprintf("%d of %d", a.lease.GetAttemptsFailed()+1, most)
	}
	return fmt.Sprint(a.lease.GetAttempt())
}

// nextOf describes a job's next step after a failed attempt.
func nextOf(r *pb.OutcomeResult) string {
	switch r.GetState() { //nolint:exhaustive // a failure leads to no other state
	case pb.JobState_JOB_STATE_READY:
		return "retried now"
	case pb.JobState_JOB_STATE_DELAYED:
		if d := r.GetRetryIn(); d != nil {
			return fmt.Sprintf("retried in %v", d.AsDuration().Round(100*time.Millisecond))
		}
		return "retried later"
	case pb.JobState_JOB_STATE_FAILED:
		return "none, the job failed"
	default:
		return "unknown"
	}
}

// errorLogMax limits an error in a line of the log. The job keeps more of it.
const errorLogMax = 1 << 10

// shortened keeps the start and end of a long text. The start matters most in a stack trace, and
// the end in a program's output.
func shortened(text string) string {
	text = strings.TrimSpace(text)
	if len(text) <= errorLogMax {
		return text
	}
	const half = errorLogMax / 2
	return strings.ToValidUTF8(text[:half]+" ... "+text[len(text)-half:], "")
}
