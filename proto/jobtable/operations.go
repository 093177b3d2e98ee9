// Package jobtable computes the figures about jobs that the console and the command line both show,
// so that the two agree.
package jobtable

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Other is the name of the row that combines the operations beyond a cell's limit.
const Other = "(other)"

// Operations merges the cells' statuses and the pauses for all tenants into one row for each
// operation, ordered by name. An operation is listed if it has unfinished jobs, recent attempts, a
// worker or a pause.
func Operations(cells []*pb.GetStatusResponse, pauses []*pb.TenantPause) []*pb.OperationStatus {
	rows := map[string]*pb.OperationStatus{}
	row := func(name string) *pb.OperationStatus {
		if rows[name] == nil {
			rows[name] = &pb.OperationStatus{Operation: name}
		}
		return rows[name]
	}

	counted := map[string]bool{} // the sessions of shared workers, which every cell lists
	for _, c := range cells {
		for _, op := range c.GetOperations() {
			add(row(op.GetOperation()), op)
		}
		for _, w := range c.GetWorkers() {
			if w.GetGone() || w.GetShared() && counted[w.GetSession()] {
				continue
			}
			if w.GetShared() {
				counted[w.GetSession()] = true
			}
			for _, name := range w.GetOperations() {
				row(name).Workers++
				row(name).Slots += w.GetSlots()
			}
		}
	}
	for _, p := range pauses {
		row(p.GetOperation()).PauseTime = p.GetPauseTime()
	}

	var all []*pb.OperationStatus
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		all = append(all, rows[name])
	}
	return all
}

func add(sum, part *pb.OperationStatus) {
	if n := sum.GetSucceeded() + part.GetSucceeded(); n > 0 {
		total := func(op *pb.OperationStatus) float64 {
			return float64(op.GetRunTime().AsDuration()) * float64(op.GetSucceeded())
		}
		sum.RunTime = durationpb.New(time.Duration((total(sum) + total(part)) / float64(n)))
	}

	sum.Ready += part.GetReady()
	sum.Delayed += part.GetDelayed()
	sum.Leased += part.GetLeased()
	sum.Succeeded += part.GetSucceeded()
	sum.Failed += part.GetFailed()
	sum.Throttled += part.GetThrottled()
	sum.Throughput += part.GetThroughput()
}
