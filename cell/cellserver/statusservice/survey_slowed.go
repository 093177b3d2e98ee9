package statusservice

import (
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// slowedOperationsShown limits the operations that a slowed worker's summary names.
const slowedOperationsShown = 3

// reportSlowed reports a worker that gets few jobs because it fails them.
func (sv *survey) reportSlowed(w *leader.SlowedWorker) {
	s := &pb.ProblemSubject{Cell: sv.cell, Worker: w.Worker}
	s.Detail = "repair or stop it; its session is " + w.Session

	shown := w.Operations[:min(len(w.Operations), slowedOperationsShown)]
	operations := strings.Join(wire.Strings(shown), ", ")
	if more := len(w.Operations) - len(shown); more > 0 {
		operations += fmt.Sprintf(" and %d more", more)
	}

	p := sv.warn(problem.FaultyWorker, w.Worker, w.Since, s)
	p.Command = display.Command("worker list")
	p.Summary = fmt.Sprintf("Worker %s is slowed for %s after %d failures in a row. It gets only an "+
		"occasional job until one succeeds.", w.Worker, operations, w.Failures)
	if w.Proven {
		p.Severity = problem.Critical // as for any failing worker
	}
	sv.report(p)
}
