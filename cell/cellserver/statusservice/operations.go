package statusservice

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/health"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// operationRows holds the rows of a status's table of operations, by name.
type operationRows map[string]*pb.OperationStatus

// row returns an operation's row, or the row of the other operations if the table is full.
func (rows operationRows) row(name string) *pb.OperationStatus {
	if rows[name] == nil && len(rows) >= health.OperationsMax {
		name = health.Other
	}
	if rows[name] == nil {
		rows[name] = &pb.OperationStatus{Operation: name}
	}
	return rows[name]
}

// addJobs adds a lane's unfinished jobs. It omits webhooks, which no worker runs.
func (rows operationRows) addJobs(l *engine.Lane) {
	for op, jobs := range l.StatesByOperation {
		if op == engine.CallbackOperation {
			continue
		}

		r := rows.row(string(op))
		r.Delayed += int64(jobs.Delayed)
		r.Ready += int64(jobs.Ready)
		r.Leased += int64(jobs.Leased)
	}
}

// recentOperations returns rows with the recent attempts, and the period that they cover. They are
// added before the backlogs, so that misspelled operations cannot crowd out those that run.
func (s *Service) recentOperations(replica.View) (operationRows, time.Duration) {
	now := s.replica.Now()
	recent, from := s.recent.operations.Recent(now)
	start := s.recent.start(cell.InstantOf(s.replica.Stats().Started()))
	window := max(time.Second, now.Sub(max(from, start)))

	rows := operationRows{}
	for _, op := range recent {
		r := &pb.OperationStatus{
			Operation: op.Name, Succeeded: op.Succeeded, Failed: op.Failed, Throttled: op.Throttled,
			Throughput: float64(op.Succeeded) / window.Seconds(),
		}
		if op.Succeeded > 0 {
			mean := op.RunSeconds / float64(op.Succeeded)
			r.RunTime = durationpb.New(time.Duration(mean * float64(time.Second)))
		}
		rows[op.Name] = r
	}
	return rows, window
}

func (rows operationRows) sorted() (all []*pb.OperationStatus) {
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		all = append(all, rows[name])
	}
	return all
}
