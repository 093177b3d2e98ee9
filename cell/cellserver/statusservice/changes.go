package statusservice

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/change"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file converts the table of changes, and reports its faulty workers as problems.

// changesTo converts a report, which may be nil.
func changesTo(r *change.Report, cell string) *pb.Changes {
	if r == nil {
		return nil
	}

	m := &pb.Changes{Omitted: map[string]int64{}}
	for kind, n := range r.Omitted {
		if n > 0 {
			m.Omitted[change.Kind(kind).String()] = n
		}
	}

	for i := range r.Rows {
		row := &r.Rows[i]
		c := changeTo(row.Kind.String(), row.Name, &row.Comparison)
		c.Cell, c.Score = cell, float64(row.Size)
		switch {
		case row.Gone:
			c.State = "gone"
		case row.Fault != change.Healthy:
			c.State = row.Fault.String()
		case row.Probation:
			c.State = problem.ProbationState
		case row.Unoffered:
			c.State = problem.NoWorkerState
		}
		m.Rows = append(m.Rows, c)
	}
	for _, g := range r.Groups {
		m.Rows = append(m.Rows, groupTo(g, cell))
	}

	total := changeTo(problem.TotalRow, "", &r.Total)
	total.Cell, total.Score = cell, float64(r.TotalSize)
	total.Now.Capacity, total.Usual.Capacity = known(r.Capacity), known(r.UsualCapacity)
	if r.CapacityFell() {
		total.Changed = append(total.Changed, "capacity")
	}
	m.Rows = append(m.Rows, total)
	return m
}

// groupTo converts a group of workers. It has no figures, and ranks by its part of all workers.
func groupTo(g change.Group, cell string) *pb.Change {
	const wholeScore = 0.5

	state := "longer runs"
	if g.Figure == change.Failed {
		state = "failures"
	}
	return &pb.Change{
		Kind: problem.WorkersRow, Cell: cell, Name: fmt.Sprintf("%d of %d", g.Workers, g.Of),
		State: state, Score: wholeScore * float64(g.Workers) / float64(g.Of),
	}
}

func changeTo(kind, name string, c *change.Comparison) *pb.Change {
	m := &pb.Change{Kind: kind, Name: name, Now: figuresTo(&c.Now), Usual: figuresTo(&c.Usual)}
	if c.New {
		m.State = "new"
	}

	for f, field := range [...]string{
		change.Slots: "slots", change.Arrivals: "arrivals", change.Run: "run_time",
		change.Failed: "failed", change.Waiting: "waiting",
	} {
		if c.Changed.Has(change.Figure(f)) {
			m.Changed = append(m.Changed, field)
		}
	}
	return m
}

func figuresTo(f *change.Figures) *pb.ChangeFigures {
	m := &pb.ChangeFigures{
		Slots: known(f[change.Slots]), Arrivals: known(f[change.Arrivals]),
		Failed: known(f[change.Failed]), Waiting: known(f[change.Waiting]),
	}
	if f[change.Run] != change.Unknown {
		m.RunTime = durationpb.New(runTime(f))
	}
	return m
}

func known(value float32) *float64 {
	if value == change.Unknown {
		return nil
	}
	return new(float64(value))
}

func runTime(f *change.Figures) time.Duration {
	return time.Duration(float64(f[change.Run]) * float64(time.Second))
}

// faultyWorkers reports the workers that differ from the others on the same jobs.
func (sv *survey) faultyWorkers(v replica.View) {
	var faults []change.WorkerFault
	if m := v.Measures(); m != nil {
		faults = slices.Clone(m.Changes().Workers)
	}

	if v.Leader != nil {
		for _, w := range v.Leader.Query().SlowedWorkers() {
			sv.reportSlowed(&w)
			faults = slices.DeleteFunc(faults, func(f change.WorkerFault) bool {
				return f.ID.Session == w.Session
			})
		}
	}
	sv.reportFaults(faults)
}

// reportFaults leaves out stuck workers, because a healthy one that holds hung jobs looks the same.
func (sv *survey) reportFaults(faults []change.WorkerFault) {
	for i := range faults {
		w := &faults[i]
		if w.Fault != change.Failing && w.Fault != change.Slow {
			continue
		}

		s := &pb.ProblemSubject{Cell: sv.cell, Worker: w.ID.Name}
		s.Detail = "stop it and check its machine; its session is " + w.ID.Session
		p := sv.warn(problem.FaultyWorker, s.Worker, w.Since, s)
		p.Summary, p.Command = faultText(w), display.Command("worker list")
		if w.Fault == change.Failing {
			p.Severity = problem.Critical // it uses up the attempts of healthy jobs
		}
		sv.report(p)
	}
}

func faultText(w *change.WorkerFault) string {
	if w.Fault == change.Failing {
		// The comparison may be older than the worker's own figure, so the two are kept apart.
		return fmt.Sprintf("Worker %s has failed more often than other workers on the same jobs, and "+
			"%.0f%% of its recent attempts failed.", w.ID.Name, 100*w.Now[change.Failed])
	}
	return fmt.Sprintf("Worker %s takes %s for jobs that other workers run in %s.",
		w.ID.Name, display.Duration(runTime(&w.Now)), display.Duration(runTime(&w.Usual)))
}
