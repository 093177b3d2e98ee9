package world

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file decides whether a waiting job could start. It knows only the scene's settings, the
// submissions, the workers' runs and the tenants' cells. It shares no code with the scheduler.
// Where slots or units may be held for others, it assumes the most, to avoid false alarms.

// neglectMax is how many seconds a job that could start may wait.
const neglectMax = 60

// livenessRecord is what has happened in a scene so far.
type livenessRecord struct {
	*livenessScene
	jobs    []*sceneJob // in the order of submission
	movedTo map[sceneLane]int
	failure string

	// The remaining fields describe the moment of the last observation.
	now              float64
	running, waiting []*sceneJob
	lastStart        map[*flow]float64

	used    map[budgetAccount]int // the units that count toward the limit
	paced   map[budgetAccount]int // those that started in the last paceWindow
	largest map[budgetAccount]int // the most that a waiting job needs
}

type sceneLane struct {
	tenant *sceneTenant
	class  pb.Class
}

// budgetAccount is the use of a budget by one tenant, and one budget key. The tenant is nil in a
// shared budget's total.
type budgetAccount struct {
	*sceneBudget
	tenant *sceneTenant
	name   string
}

type sceneJob struct {
	*flow
	spec     *pb.JobSpec
	units    map[budgetAccount]int
	due, run float64

	id      string  // empty until it is accepted
	started float64 // infinite while it waits
	worker  *sceneWorker

	// neglected is the time for which it could have started, counted from since.
	neglected, since float64
}

func (j *sceneJob) lane() sceneLane { return sceneLane{j.tenant, j.class} }

func (j *sceneJob) String() string {
	return fmt.Sprintf("%s's job from %.0f s (%v)", j.tenant.id, j.due, j.spec)
}

func newLivenessRecord(s *livenessScene) *livenessRecord {
	r := &livenessRecord{livenessScene: s, movedTo: map[sceneLane]int{}}
	for _, f := range s.flows {
		for n := range f.jobs {
			j := &sceneJob{
				flow: f, spec: f.spec(n), units: map[budgetAccount]int{}, started: math.Inf(1),
				due: f.begin + f.gap*float64(n), run: f.low + (f.high-f.low)*s.rand.Float64(),
			}
			for _, b := range s.budgets {
				if units := max(f.budgets[b], int(b.operations[f.operation])); units > 0 {
					j.units[budgetAccount{b, f.tenant, f.budgetName(b, n)}] = units
				}
			}
			r.jobs = append(r.jobs, j)
		}
	}

	slices.SortStableFunc(r.jobs, func(a, b *sceneJob) int { return cmp.Compare(a.due, b.due) })
	for n, j := range r.jobs {
		j.spec.Labels = map[string]string{"n": strconv.Itoa(n)}
	}
	return r
}

// worst returns the job that was neglected the longest.
func (r *livenessRecord) worst() *sceneJob {
	return slices.MaxFunc(r.jobs, func(a, b *sceneJob) int {
		return cmp.Compare(a.neglected, b.neglected)
	})
}

// observe adds a step of time to the jobs that could start now.
//
// A backlog behind a limit is allowed for a moment whenever the limit has room, so a job's time
// begins anew when it is blocked. But that needs progress of the job's flow. Otherwise a limit that
// others fill once a minute would excuse any wait.
func (r *livenessRecord) observe(now, step float64) {
	r.takeStock(now)
	for _, j := range r.waiting {
		switch {
		case r.inTurn(j) && r.keysAllow(j) && r.budgetsAllow(j) && r.hasSlot(j):
			if j.neglected == 0 {
				j.since = now
			}
			j.neglected += step
		case r.lastStart[j.flow] > j.since:
			j.neglected = 0
		}
	}
}

func (r *livenessRecord) takeStock(now float64) {
	r.now, r.running, r.waiting = now, nil, nil
	r.used, r.paced = map[budgetAccount]int{}, map[budgetAccount]int{}
	r.lastStart, r.largest = map[*flow]float64{}, map[budgetAccount]int{}

	for _, j := range r.jobs {
		if j.started > now {
			if j.id != "" {
				r.waiting = append(r.waiting, j)
				for a, units := range j.units {
					r.largest[a.total()] = max(r.largest[a.total()], units)
				}
			}
			continue
		}

		r.lastStart[j.flow] = max(r.lastStart[j.flow], j.started)
		if j.started+j.run > now {
			r.running = append(r.running, j)
		}
		for a, units := range j.units {
			if j.started+cmp.Or(a.period, j.run) > now {
				r.used[a] += units
				r.used[budgetAccount{sceneBudget: a.sceneBudget}] += units
			}
			if j.started+a.paceWindow() > now {
				r.paced[a.total()] += units
			}
		}
	}
}

func (r *livenessRecord) cellOf(l sceneLane) int {
	if cell, ok := r.movedTo[l]; ok {
		return cell
	}
	return l.tenant.cell
}

// split reports whether a move has a tenant's classes in two cells.
func (r *livenessRecord) split(t *sceneTenant) bool {
	return r.cellOf(sceneLane{t, pb.Class_CLASS_INTERACTIVE}) !=
		r.cellOf(sceneLane{t, pb.Class_CLASS_BATCH})
}

func (r *livenessRecord) countRunning(counts func(*sceneJob) bool) (n int) {
	for _, j := range r.running {
		if counts(j) {
			n++
		}
	}
	return n
}

// inTurn reports whether a job is the head of its sequence, or has none.
func (r *livenessRecord) inTurn(j *sceneJob) bool {
	same := func(o *sceneJob) bool {
		return o.spec.GetSequence() == j.spec.GetSequence() && o.lane() == j.lane()
	}
	return j.spec.GetSequence() == "" ||
		r.countRunning(same) == 0 && r.waiting[slices.IndexFunc(r.waiting, same)] == j
}

func (r *livenessRecord) keysAllow(j *sceneJob) bool {
	for _, key := range j.spec.GetConcurrencyKeys() {
		named := func(k *pb.ConcurrencyKey) bool { return k.GetKey() == key.GetKey() }
		holders := r.countRunning(func(o *sceneJob) bool {
			return o.tenant == j.tenant && slices.ContainsFunc(o.spec.GetConcurrencyKeys(), named)
		})
		if holders >= int(key.GetMax()) {
			return false
		}
	}
	return true
}

// total returns the account to which the limit applies.
func (a budgetAccount) total() budgetAccount {
	if a.scope == forAll {
		return budgetAccount{sceneBudget: a.sceneBudget}
	}
	return a
}

// paceWindow is the time over which a paced rate is judged. It spans several steps.
func (b *sceneBudget) paceWindow() float64 { return max(b.period, 10) }

func (r *livenessRecord) budgetsAllow(j *sceneJob) bool {
	for a, units := range j.units {
		limit := a.units - r.unitsKeptFrom(j, a)

		// A large job makes the others wait while its units accumulate.
		if r.used[a.total()]+max(units, r.largest[a.total()]) > limit {
			return false
		}

		// The pace keeps a rate a little below its limit, so only half of it must be reached.
		if a.period > 0 && !a.unpaced &&
			float64(r.paced[a.total()]) > float64(limit)*a.paceWindow()/a.period/2 {
			return false
		}
	}
	return true
}

// unitsKeptFrom returns the units of a budget that a job need not get.
func (r *livenessRecord) unitsKeptFrom(j *sceneJob, a budgetAccount) (kept int) {
	if a.scope != forAll {
		if r.split(j.tenant) {
			return (a.units + 1) / 2
		}
		return 0
	}

	if r.layout.cells > 1 {
		kept = a.units / 10 // for the first jobs of quiet cells
	}
	if a.period == 0 || a.period > 60 {
		for _, t := range r.tenants {
			if t != j.tenant {
				kept += max(0, int(a.reserved[t.id])-r.used[budgetAccount{a.sceneBudget, t, a.id}])
			}
		}
	}
	if a.period == 0 && a.units >= 4 && r.used[a] > 0 {
		kept += a.units / 2 // for tenants with few jobs
	}
	return kept
}

// hasSlot reports whether more slots that could run a job are idle than may be held from it.
func (r *livenessRecord) hasSlot(j *sceneJob) bool {
	serves := func(w *sceneWorker) bool {
		return w.begin < r.now && slices.Contains(w.operations, j.operation) &&
			(!w.pinned || w.cell == r.cellOf(j.lane()))
	}
	slots := 0
	for _, w := range r.workers {
		if serves(w) {
			slots += w.slots
		}
	}

	busy := r.countRunning(func(o *sceneJob) bool { return serves(o.worker) })
	return slots-busy > r.slotsHeldFrom(j, slots)
}

// slotsHeldFrom returns how many of the slots that could run a job may stay idle while it waits.
func (r *livenessRecord) slotsHeldFrom(j *sceneJob, slots int) int {
	reserved := 0
	for _, t := range r.tenants {
		for class, n := range t.reserved {
			l := sceneLane{t, class}
			unused := max(0, n-r.countRunning(func(o *sceneJob) bool { return o.lane() == l }))
			if unused > 0 && l == j.lane() {
				return 0
			}
			reserved += unused
		}
	}

	// A pool of under four slots holds none. Any other keeps its last slot, and its headroom from a
	// tenant that already runs jobs. That tenant may be large, and leave the floor to the others.
	taken := r.countRunning(func(o *sceneJob) bool { return o.tenant == j.tenant })
	switch {
	case slots < 4:
		return reserved
	case taken == 0:
		return reserved + 1
	default:
		return max(reserved+1, slots/2)
	}
}

// runs lists the runs of each flow, for the report of a failure.
func (r *livenessRecord) runs() string {
	var text strings.Builder
	for _, f := range r.flows {
		fmt.Fprintf(&text, "%s %s starts:", f.tenant.id, f.operation)
		for _, j := range r.jobs {
			if j.flow == f && j.worker != nil {
				fmt.Fprintf(&text, " %.0f@%d", j.started, slices.Index(r.workers, j.worker))
			}
		}
		fmt.Fprintln(&text)
	}
	return text.String()
}
