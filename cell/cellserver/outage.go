package cellserver

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/recorder"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobage"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file records on a job how long an outage has kept it out of the cell.
//
// Suppose that the cell is down for 25 s, and an SDK retries a job for the last 20 s of them. The
// job then starts as soon as it is accepted, but 20 s late for its tenant. The request carries that
// age, and the job gets it as a label, which the recorders add to its first wait. A label follows
// the job through snapshots and migrations, and is no input to scheduling or to the body's hash.

// agesOf returns the time since each job's first try, or nil if the request gives none.
func agesOf(ctx context.Context, jobs int) ([]time.Duration, error) {
	info, ok := wire.CallInfoFrom(ctx)
	if !ok {
		return nil, nil
	}

	ages, badAges := jobage.Decode(info.RequestHeader(), jobage.Header, jobs)
	held, badHeld := jobage.Decode(info.RequestHeader(), jobage.HeaderHeld, jobs)
	if err := cmp.Or(badAges, badHeld); err != nil || ages == nil {
		return held, err
	}

	for i := range held {
		ages[i] += held[i]
	}
	return ages, nil
}

// dropOutageLabel removes the label from a submitted job, because only the cell may set it. It is
// not rejected, since a handler may pass its own job's labels on.
func dropOutageLabel(job *admit.Job) {
	job.Labels = slices.DeleteFunc(job.Labels, func(l engine.Label) bool {
		return l.Name == recorder.LabelOutage
	})
}

// labelOutage labels a valid job that has waited for the cell. The label does not count toward the
// limit on labels.
func (s *Server) labelOutage(now cell.Instant, age time.Duration, job *pb.JobSpec, to *admit.Job) {
	waited := s.replica.OutageWait(now, age)
	if job.GetNotBefore() != nil {
		waited = min(waited, now.Sub(to.NotBefore)) // it could not have run earlier anyway
	}
	if waited < time.Millisecond {
		return
	}

	waited = waited.Truncate(time.Millisecond)
	label := engine.Label{Name: recorder.LabelOutage, Value: waited.String()}
	i, _ := slices.BinarySearchFunc(to.Labels, label, func(a, b engine.Label) int {
		return strings.Compare(a.Name, b.Name)
	})
	to.Labels = slices.Insert(to.Labels, i, label)
}
