// Package problem builds the health summary. Cells and the control plane report their problems, and
// [Summarize] merges, orders and describes them. Commands, the console and metrics all show these
// problems and make no judgment of their own.
//
// The package has no I/O and no clock.
package problem

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Short names for the API's kinds and severities.
const (
	CellDown         = pb.ProblemKind_PROBLEM_KIND_CELL_DOWN
	ControlDown      = pb.ProblemKind_PROBLEM_KIND_CONTROL_DOWN
	LateJobs         = pb.ProblemKind_PROBLEM_KIND_LATE_JOBS
	FailingJobs      = pb.ProblemKind_PROBLEM_KIND_FAILING_JOBS
	NoWorker         = pb.ProblemKind_PROBLEM_KIND_NO_WORKER
	Overload         = pb.ProblemKind_PROBLEM_KIND_OVERLOAD
	DeadAgents       = pb.ProblemKind_PROBLEM_KIND_DEAD_AGENTS
	StalledSchedules = pb.ProblemKind_PROBLEM_KIND_STALLED_SCHEDULES
	FailingWebhooks  = pb.ProblemKind_PROBLEM_KIND_FAILING_WEBHOOKS
	StuckOutbox      = pb.ProblemKind_PROBLEM_KIND_STUCK_OUTBOX
	HeldMigrations   = pb.ProblemKind_PROBLEM_KIND_HELD_MIGRATIONS
	StaleBackup      = pb.ProblemKind_PROBLEM_KIND_STALE_BACKUP
	CostCopies       = pb.ProblemKind_PROBLEM_KIND_COST_COPIES
	Rejections       = pb.ProblemKind_PROBLEM_KIND_REJECTIONS
	ExhaustedBudget  = pb.ProblemKind_PROBLEM_KIND_EXHAUSTED_BUDGET
	StalledBatches   = pb.ProblemKind_PROBLEM_KIND_STALLED_BATCHES
	NoData           = pb.ProblemKind_PROBLEM_KIND_NO_DATA
	Deadlocks        = pb.ProblemKind_PROBLEM_KIND_DEADLOCKS
	StalledSequences = pb.ProblemKind_PROBLEM_KIND_STALLED_SEQUENCES
	Throttled        = pb.ProblemKind_PROBLEM_KIND_THROTTLED
	KeyCapacity      = pb.ProblemKind_PROBLEM_KIND_KEY_CAPACITY
	EvictedFailures  = pb.ProblemKind_PROBLEM_KIND_EVICTED_FAILURES
	StalledTenants   = pb.ProblemKind_PROBLEM_KIND_STALLED_TENANTS
	DamagedPayloads  = pb.ProblemKind_PROBLEM_KIND_DAMAGED_PAYLOADS
	SharedMachine    = pb.ProblemKind_PROBLEM_KIND_SHARED_MACHINE
	LostWorkers      = pb.ProblemKind_PROBLEM_KIND_LOST_WORKERS
	OperationHangs   = pb.ProblemKind_PROBLEM_KIND_OPERATION_HANGS
	OperationFloods  = pb.ProblemKind_PROBLEM_KIND_OPERATION_FLOODS
	FaultyWorker     = pb.ProblemKind_PROBLEM_KIND_FAULTY_WORKER
	TenantsRejected  = pb.ProblemKind_PROBLEM_KIND_TENANTS_REJECTED
	StalledWrites    = pb.ProblemKind_PROBLEM_KIND_STALLED_WRITES
	StalledDeletions = pb.ProblemKind_PROBLEM_KIND_STALLED_DELETIONS
	OnHold           = pb.ProblemKind_PROBLEM_KIND_ON_HOLD

	Note     = pb.Severity_SEVERITY_UNSPECIFIED // of a condition that leaves the status green
	Warning  = pb.Severity_SEVERITY_WARNING
	Critical = pb.Severity_SEVERITY_CRITICAL
)

// FullReplicas is the name of the Overload problem of cells that still accept jobs, because only a
// minority of their replicas has a full disk. It also covers the control agents' disks.
const FullReplicas = "disk"

// Revocations is the name of the StaleBackup problem of a backup target that has not stored all
// revocations of API keys and deletions of tenants.
const Revocations = "revocations"

// Unplaced is the name of the TenantsRejected problem of tenants that exist but have no cell.
const Unplaced = "unplaced"

const (
	// SubjectsMax limits the subjects of a problem.
	SubjectsMax = 5
	// LinesMax limits the problems of one kind in a summary.
	LinesMax = 3
	// partLinesMax is the same limit for one cell's part. It is larger, so that a problem which
	// several cells share is rarely undercounted.
	partLinesMax = 20
)

// Label returns a kind's name in metrics, such as failing_jobs.
func Label(k pb.ProblemKind) string {
	return strings.ToLower(strings.TrimPrefix(k.String(), "PROBLEM_KIND_"))
}

// Of returns a problem that consists of one subject, which counts as at least 1.
func Of(kind pb.ProblemKind, severity pb.Severity, s *pb.ProblemSubject) *pb.Problem {
	s.Count = max(1, s.Count)
	return &pb.Problem{
		Kind: kind, Severity: severity, Count: s.Count, Tenants: int64(min(1, len(s.Tenant))),
		Subjects: []*pb.ProblemSubject{s},
	}
}

// OfStalledWrite returns the problem of a log whose write has been stalled for some time, or none if
// that time is 0. cell is empty for the control plane.
func OfStalledWrite(cell string, stalled time.Duration) []*pb.Problem {
	if stalled == 0 {
		return nil
	}
	detail := "one write has lasted " + display.Duration(stalled.Round(time.Second)) +
		"; check the disk and the machine's load"
	return []*pb.Problem{Of(StalledWrites, Critical, &pb.ProblemSubject{Cell: cell, Detail: detail})}
}

// Set merges the problems that have the same kind and name. The zero value is empty.
type Set struct {
	byName map[key]*line
}

type key struct {
	kind pb.ProblemKind
	name string
}

type line struct {
	*pb.Problem

	tenant string // of the last problem added, if it had exactly one
}

// Add adds problems. It does not modify them, but shares their subjects. Consecutive problems of
// one tenant count as one tenant.
func (s *Set) Add(problems ...*pb.Problem) {
	if s.byName == nil {
		s.byName = map[key]*line{}
	}

	for _, p := range problems {
		tenant := ""
		if p.Tenants == 1 && len(p.Subjects) > 0 {
			tenant = p.Subjects[0].Tenant
		}

		l := s.byName[key{p.Kind, p.Name}]
		if l == nil {
			s.byName[key{p.Kind, p.Name}] = &line{proto.CloneOf(p), tenant}
			continue
		}

		if tenant == "" || tenant != l.tenant {
			l.Tenants += p.Tenants
		}

		l.tenant, l.Severity = tenant, max(l.Severity, p.Severity)
		l.Count, l.Total, l.Retried = l.Count+p.Count, l.Total+p.Total, l.Retried+p.Retried
		l.Throttled += p.Throttled
		l.Isolated = l.Isolated && p.Isolated
		if l.StartTime == nil ||
			(p.StartTime != nil && p.StartTime.AsTime().Before(l.StartTime.AsTime())) {
			l.StartTime = p.StartTime
		}

		if p.LastTime != nil && p.LastTime.AsTime().After(l.LastTime.AsTime()) {
			l.LastTime, l.Detail = p.LastTime, p.Detail
		}
		l.Obstacle = MergeObstacles(l.Obstacle, p.Obstacle)

		l.Subjects = append(l.Subjects, p.Subjects...)
		slices.SortStableFunc(l.Subjects, func(a, b *pb.ProblemSubject) int {
			return cmp.Compare(b.Count, a.Count)
		})
		l.Subjects = l.Subjects[:min(len(l.Subjects), SubjectsMax)]
	}
}

// All returns the problems, worst first.
func (s *Set) All() []*pb.Problem {
	all := make([]*pb.Problem, 0, len(s.byName))
	for _, l := range s.byName {
		all = append(all, l.Problem)
	}
	slices.SortFunc(all, Compare)
	return all
}

// Contained reports whether a kind only shows that one tenant or operation is being held back. Such
// problems come last, and leave the overall status green if there is no other.
func Contained(k pb.ProblemKind) bool { return k == Rejections || k == OperationFloods }

// Compare orders problems, worst first.
func Compare(a, b *pb.Problem) int {
	return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(tier(a), tier(b)),
		cmp.Compare(rank(a.Kind), rank(b.Kind)),
		cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name))
}

// tier puts the problems that may be mere notes last, so that they neither lead a summary nor push
// an outage out of it.
func tier(p *pb.Problem) int {
	switch {
	case p.Isolated:
		return 2
	case Contained(p.Kind):
		return 1
	}
	return 0
}

// rank orders the kinds. A faulty worker comes right before the failures that it may cause, and a
// rejected API key or an expired certificate before the late jobs. A stalled disk or a hold can cause
// them all.
func rank(k pb.ProblemKind) int32 {
	if k == StalledWrites || k == OnHold {
		return 2*int32(CellDown) + 1
	}
	if k == RejectedKeys || k == ExpiredCertificates {
		return 2*int32(LateJobs) - 1
	}
	if k == FaultyWorker {
		return 2*int32(FailingJobs) - 1
	}
	return 2 * int32(k)
}

// Part returns the problems as one part of a summary.
func (s *Set) Part() *pb.Health { return s.worst(partLinesMax) }

func (s *Set) worst(linesMax int) *pb.Health {
	h, lines := &pb.Health{}, map[pb.ProblemKind]int{}
	for _, p := range s.All() {
		lines[p.Kind]++
		if lines[p.Kind] > linesMax {
			h.Omitted++
		} else {
			h.Problems = append(h.Problems, p)
		}
	}
	return h
}

// Summarize merges the parts of a summary, and gives each problem its text and its command. The
// result shares subjects with the parts.
func Summarize(parts ...*pb.Health) *pb.Health { return summarize(LinesMax, parts...) }

// SummarizeTenant is like [Summarize] for one tenant's problems. It omits fewer of them, because a
// tenant has no other list.
func SummarizeTenant(problems []*pb.Problem) *pb.Health {
	return summarize(partLinesMax, &pb.Health{Problems: problems})
}

// Describe merges problems like [Summarize], but returns copies of all of them.
func Describe(parts ...*pb.Health) []*pb.Problem { return summarize(math.MaxInt, parts...).Problems }

func summarize(linesMax int, parts ...*pb.Health) *pb.Health {
	var all []*pb.Problem
	omitted := int64(0)
	for _, part := range parts {
		all = append(all, part.GetProblems()...)
		omitted = max(omitted, part.GetOmitted()) // cells may have omitted the same problems
	}

	var s Set
	s.Add(SettleWorkersKeys(all)...)
	h := s.worst(linesMax)
	h.Omitted += omitted
	for _, p := range h.Problems {
		describe(p)
	}
	adviseOnWorkersKey(h)
	return h
}
