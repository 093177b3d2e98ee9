package statusservice

import (
	"fmt"
	"strconv"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// deadlockWork is the cost of a search from one sequence's head, charged to surveyPiece.
const deadlockWork = 4

// sequenceStallMin is how long jobs may wait behind a head that keeps being retried or snoozed.
const sequenceStallMin = time.Hour

// sequences reports the lane's sequences that are deadlocked or stalled. from is empty, or the
// position at which an earlier step stopped.
func (sv *survey) sequences(v replica.View, l *engine.Lane, from string) {
	seq, _ := strconv.ParseUint(from, 10, 64)
	for head := l.NextHead(seq); head != nil; head = l.NextHead(seq) {
		if !sv.proceed(strconv.FormatUint(seq, 10)) {
			return
		}

		seq, sv.work = head.Seq, sv.work+deadlockWork
		if isPaused(head) {
			continue
		}

		if behind := v.State.Deadlock(head); behind != nil {
			s := sv.headSubject(head)
			s.Detail = fmt.Sprintf("%v waits for %v, which is behind it", head.ID, behind.ID)
			sv.report(sv.warn(problem.Deadlocks, "", max(head.Created, behind.Created), s))
		} else {
			sv.stalledSequence(head)
		}
	}
}

// stalledSequence reports a sequence whose head has long needed further attempts. A first attempt
// is limited by its timeout, and a delay is intended.
func (sv *survey) stalledSequence(head *engine.Job) {
	next := head.Successor()
	if next == nil || head.Attempt == 0 || (head.Attempt == 1 && head.State == engine.Leased) {
		return
	}

	// A wait is intended too, but one without a timeout could block the sequence for ever.
	wait, hasWaited := head.LastWait()
	endless := head.Parked() && wait.Until == 0
	continues := hasWaited && head.State == engine.Leased && head.Failed+head.Lost == 0
	if continues || (head.EndedInWait() && !endless) {
		return
	}

	since := max(head.Attempts()[0].Started, next.Created, next.Spec.NotBefore)
	if sv.now.Sub(since) < sequenceStallMin {
		return
	}

	s := sv.headSubject(head)
	s.Detail = fmt.Sprintf("the sequence %q has %s behind %v, which is unfinished after %s",
		head.Ordering().Sequence, display.Plural(int64(head.SequenceLength()-1), "job"), head.ID,
		display.Plural(int64(head.Attempt), "attempt"))
	if endless {
		s.Detail += fmt.Sprintf(", and is in the wait %q without a timeout", wait.Name)
	}
	sv.report(sv.warn(problem.StalledSequences, "", since, s))
}

func (sv *survey) headSubject(head *engine.Job) *pb.ProblemSubject {
	s := sv.subject(head.Lane.ID.Tenant)
	s.Class, s.Operation = wire.Class(head.Lane.ID.Class), string(head.Spec.Operation)
	s.JobId = head.ID.String()
	return s
}
