package leader

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/shed"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// screen runs the last admission checks, for deadline and load shedding, on a job that is within
// its tenant's limits.
func (l *Leader) screen(s *Submit, b *laneState, f *engine.SubmitFact) error {
	if err := l.checkDeadline(s, b, f); err != nil {
		return err
	}
	bytes, full := l.backlog(l.draft.cell)
	if l.shedder.Calm(full) {
		return nil
	}
	lane := l.state.Lane(b.lane)
	held, p := l.held(lane, b, nil), &lane.Tenant.Policy
	j := shed.Job{
		Tenant: f.Tenant, Weight: p.Weight, Class: f.Class, Rank: s.Ranks[f.ID],
		Bytes: f.Spec.Bytes(), CriticalRate: p.Terms.Of(tenancy.TermCriticalRate),
		HeldJobs: held.tenant.jobs, Full: full,
		HeldPart: float64(held.memory(l.cfg.JobOverheadBytes).tenant) / float64(max(1, bytes)),
	}
	if f.Spec.Sidelined {
		j.Rank, j.Sidelined = shed.Test, true
	}
	return l.shedder.Judge(l.draft.now, &j, l.draft.jitter(time.Second).Seconds())
}

// backlog returns the memory of live jobs and the fraction of the cell's capacity that they use.
func (l *Leader) backlog(x engine.Extra) (bytes int64, full float64) {
	jobs, bytes := l.state.Live()
	return l.fills(jobs+x.CellJobs, bytes+x.CellBytes)
}

// fills is like backlog for the given number and total size of jobs.
func (l *Leader) fills(jobs, size int64) (bytes int64, full float64) {
	bytes = size + jobs*l.cfg.JobOverheadBytes
	limits := &l.cfg.Limits
	return bytes, max(
		float64(jobs)/float64(limits.LiveJobsMax), float64(bytes)/float64(limits.LiveBytesMax))
}

// SampleLoad feeds the load shedder a machine sample, together with the backlog's fill and the
// queue age. Call it once every shed.Interval.
func (l *Leader) SampleLoad(now cell.Instant, x shed.Sample) {
	_, full := l.backlog(engine.Extra{})
	x.Memory, x.QueueAge = max(x.Memory, full), l.queueAge(now)
	l.shedder.Sample(now, x)
}

// Overload returns how near the cell is to shedding, and what it sheds.
func (l *Leader) Overload() shed.Status { return l.shedder.Status() }

// served holds the tenants whose jobs started most recently. They are the sample for queueAge.
type served struct {
	tenants [32]cell.TenantID
	at      [32]cell.Instant
	next    int
}

// servedFor is how long a tenant with no waiting jobs stays in the sample.
const servedFor = time.Minute

func (s *served) note(now cell.Instant, id cell.TenantID) {
	i := slices.Index(s.tenants[:], id)
	if i < 0 {
		i, s.next = s.next, (s.next+1)%len(s.tenants)
	}
	s.tenants[i], s.at[i] = id, now
}

// queueAge returns the lower median, over at least two tenants, of how long their oldest job has
// waited for slots that others held. A tenant's own backlog, limits and pauses do not count, nor do
// missing workers.
func (l *Leader) queueAge(now cell.Instant) time.Duration {
	var ages []time.Duration
	for i, id := range l.served.tenants {
		age := time.Duration(0)
		for _, c := range cell.Classes() {
			w, _ := l.sched.LongestWait(cell.Lane{Tenant: id, Class: c})
			age = max(age, w.Parts[cell.WaitNeighbours]+w.Parts[cell.WaitReserved])
		}
		if id != "" && (age > 0 || now.Sub(l.served.at[i]) < servedFor) {
			ages = append(ages, age)
		}
	}
	if len(ages) < 2 {
		return 0
	}
	slices.Sort(ages)
	return ages[(len(ages)-1)/2]
}
