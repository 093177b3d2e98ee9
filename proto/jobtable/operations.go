// Package jobtable computes the figures about jobs that the console and the command line both show,
// so that the two agree.
package jobtable

import (
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Other is the name of the row that combines the operations beyond a cell's limit.
const Other = "(other)"

// Operations merges the cells' statuses and the pauses for all tenants into one row for each
// operation, ordered by name. An operation is listed if it has unfinished jobs, recent attempts, a
// worker or a pause. A prefix that a worker offers has its own row, and the worker also counts for
// every row that the prefix covers.
func Operations(cells []*pb.GetStatusResponse, pauses []*pb.TenantPause) []*pb.OperationStatus {
	rows := map[string]*pb.OperationStatus{}
	row := func(name string) *pb.OperationStatus {
		if rows[name] == nil {
			rows[name] = &pb.OperationStatus{Operation: name}
		}
		return rows[name]
	}

	var workers []*pb.WorkerStatus
	counted := map[string]bool{} // the sessions of shared workers, which every cell lists
	for _, c := range cells {
		for _, op := range c.GetOperations() {
			add(row(op.GetOperation()), op)
		}
		for _, w := range c.GetWorkers() {
			if w.GetGone() || w.GetSilent() || (w.GetShared() && counted[w.GetSession()]) {
				continue
			}
			if w.GetShared() {
				counted[w.GetSession()] = true
			}
			workers = append(workers, w)
			for _, name := range w.GetOperations() {
				row(name)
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
	for _, w := range workers {
		for _, row := range covered(all, w.GetOperations()) {
			row.Workers++
			row.Slots += w.GetSlots()
		}
	}
	return all
}

// covered returns those of the sorted rows that an offer covers, each once.
func covered(rows []*pb.OperationStatus, offer []string) (found []*pb.OperationStatus) {
	byName := func(row *pb.OperationStatus, name string) int {
		return strings.Compare(row.GetOperation(), name)
	}

	for _, entry := range offer {
		at, _ := slices.BinarySearchFunc(rows, strings.TrimSuffix(entry, "*"), byName)
		for _, row := range rows[at:] {
			if !cell.Operation(entry).Covers(cell.Operation(row.GetOperation())) {
				break
			}
			found = append(found, row)
		}
	}

	slices.SortFunc(found, func(a, b *pb.OperationStatus) int { return byName(a, b.GetOperation()) })
	return slices.Compact(found)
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
