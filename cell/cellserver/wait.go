package cellserver

import (
	"cmp"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file converts the waits of handlers from and to the API.

// parseWait makes an outcome the beginning of a wait. An invalid wait fails the job, because a
// rejected outcome would only make it run again.
func (s *Server) parseWait(m *pb.Wait, o *leader.Outcome) {
	awaited, badAwaited := s.dependenciesOf("wait", m)
	timeout, badTimeout := waitTimeout(m)
	if err := cmp.Or(checkWaitName(m.GetName()), badAwaited, badTimeout); err != nil {
		o.Kind, o.Error = engine.OutcomeFatal, "the job cannot wait: "+err.Error()
		return
	}

	o.Kind, o.Postponed = engine.OutcomeRelease, true
	o.Wait, o.Delay = &engine.Wait{Name: m.GetName(), For: awaited}, timeout
}

func checkWaitName(name string) error {
	if len(name) > engine.WaitNameBytesMax || !cell.PlainID(name) {
		return cell.Invalidf("wait.name",
			"use 1 to 64 letters, digits and . _ : -, starting with a letter or digit",
			"is %.80q", name)
	}
	return nil
}

// waitTimeout returns a wait's timeout, or 0 for none.
func waitTimeout(m *pb.Wait) (time.Duration, error) {
	if m.GetTimeout() == nil {
		return 0, nil
	}

	timeout, err := boundedDelay("wait.timeout", m.GetTimeout().AsDuration())
	return max(timeout, 1), err
}

// waitsTo adds a job's waits to its message: all of them if whole is set, and otherwise the last.
func waitsTo(m *pb.Job, j *engine.Job, whole bool) {
	m.WakeUpPending = j.WakeUpPending() && !j.State.Ended()

	if whole {
		for _, w := range j.Waits() {
			m.Waits = append(m.Waits, waitTo(&w))
		}
	} else if w, ok := j.LastWait(); ok {
		m.Waits = []*pb.WaitRecord{waitTo(&w)}
	}
}

func waitTo(w *engine.Wait) *pb.WaitRecord {
	m := &pb.WaitRecord{
		Name:      w.Name,
		Result:    pb.WaitResult_WAIT_RESULT_PENDING + pb.WaitResult(w.Result), // in the same order
		StartTime: wire.Time(w.Since), TimeoutTime: wire.Time(w.Until),
		Succeeded: w.Succeeded, Failed: w.Failed, Unfinished: w.Unfinished,
	}
	m.JobIds, m.BatchIds = dependenciesTo(w.For)
	return m
}
