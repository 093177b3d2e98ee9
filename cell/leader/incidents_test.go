package leader

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// incident is a healthy cell of random size and load, into which a test injects a problem for one
// tenant. The leader's statistics for the period determine the cause.
type incident struct {
	*manualMigration

	slots   float64
	load    float64       // the fraction of the slots in use before the incident
	usual   time.Duration // run time
	lasts   time.Duration
	streams []*stream // the victim's first

	// smsPart of the jobs have the operation sms. slower has the factors by which the run times of
	// new jobs have risen, by operation.
	smsPart float64
	slower  map[cell.Operation]float64

	replays bool // it gets another cell's jobs instead of its own
}

// stream is a tenant's jobs, which arrive at random.
type stream struct {
	policy tenancy.TenantPolicy
	spec   engine.Spec
	slots  float64 // demand in slots
	// run and throttle, if set, replace the usual behavior of its jobs.
	run      time.Duration
	throttle func() time.Duration
	failures int // of each job
}

const (
	victim, culprit cell.TenantID = "victim", "culprit"
	incidentWithin                = 5 * time.Second
)

type incidentKind struct {
	name string
	want cause.Reason
	do   func(*incident)
}

func incidentKinds() []incidentKind {
	return []incidentKind{
		{"burst", cause.OwnVolume, (*incident).burst},
		{"limit", cause.OwnLimit, (*incident).limit},
		{"long jobs", cause.Neighbour, (*incident).longJobs},
		{"long jobs beside a flood", cause.Neighbour, (*incident).longJobsAndDecoy},
		{"scaled down", cause.TooFewWorkers, (*incident).scaleDown},
		{"new operation", cause.UnknownOperation, (*incident).newOperation},
		{"dead workers", cause.Fault, (*incident).deadWorkers},
		{"fence", cause.Move, (*incident).fence},
	}
}

// After an incident is over, the period must have the right category and neighbor in 95% of the
// cases in which the victim's SLO was breached. blame_test.go checks accounts while they last.
func TestInjectedIncidentsAreDiagnosed(t *testing.T) {
	t.Parallel()
	each, right := testenv.Seeds(1, 10, 50), 0
	for kind, p := range incidentKinds() {
		want, got := cause.Diagnosis{Cause: p.want}, map[cause.Diagnosis]int{}
		if p.want == cause.Neighbour {
			want.Neighbour = culprit
		}
		seed := 0
		for broken := 0; broken < each; seed++ {
			if seed > max(30, 6*each) { // the floor makes most neighbors harmless
				t.Fatalf("%s: only %d of %d incidents violated the SLO", p.name, broken, seed)
			}
			x := newIncident(t, uint64(1000*kind+500+seed))
			p.do(x)
			if period := x.period(); period.Broken {
				broken++
				period.Cause = period.Cause.Category()
				got[period.Diagnosis]++
			}
		}
		t.Logf("%-25s %v; %d more were harmless", p.name, got, seed-each)
		right += got[want]
	}
	all := each * len(incidentKinds())
	t.Logf("%d of %d are right", right, all)
	if 100*right < 95*all {
		t.Error("want 95 %")
	}
}

// newIncident returns a cell whose tenants' demands are in proportion to their weights.
func newIncident(t *testing.T, seed uint64) *incident {
	t.Helper()
	x := newCell(t, seed)
	x.addTenants(func() (cell.Weight, float64) {
		weight := cell.WeightDefault * cell.Weight(1+x.rng.IntN(2))
		return weight, float64(weight) * x.between(0.7, 1.3)
	})
	x.pass(30 * time.Second)
	return x
}

// newCell returns a cell with workers, and without load.
func newCell(t *testing.T, seed uint64) *incident {
	t.Helper()
	cfg := DefaultConfig()
	cfg.ThrottleMax = ThrottleMaxDefault
	for i := range cfg.Measure.Objectives {
		cfg.Measure.Objectives[i].Within = incidentWithin
	}
	w := newSimulation(t, cfg, engine.DefaultLimits(), seed)
	w.unchecked = true
	x := &incident{manualMigration: &manualMigration{
		simulation: w, t: t, lane: cell.Lane{Tenant: victim, Class: cell.Classes()[w.rng.IntN(2)]},
		move: cell.Move{Migration: "m", Attempt: 1}, epoch: 1,
	}}
	x.load, x.usual, x.lasts = x.between(0.45, 0.75), x.seconds(0.4, 2), x.seconds(60, 150)
	slots, prefetch := 2+w.rng.IntN(3), 2*w.rng.IntN(2)
	for n := range 4 + w.rng.IntN(3) {
		k := w.worker(fmt.Sprint("w", n), slots, prefetch)
		k.every = 3 * time.Second // as in the SDKs
		k.offer, k.prompt = []cell.Operation{"op", "sms"}, true
		k.start()
		x.slots += float64(slots)
	}
	w.tenant(tenancy.TenantPolicy{Tenant: culprit, Weight: cell.WeightDefault})
	return x
}

// addTenants divides the load among tenants whose weights and relative sizes draw returns.
func (x *incident) addTenants(draw func() (cell.Weight, float64)) {
	sum := 0.0
	for n := range 3 + x.rng.IntN(10) {
		s := &stream{policy: tenancy.TenantPolicy{Tenant: cell.TenantID(fmt.Sprint("t", n))}}
		s.policy.Weight, s.slots = draw()
		x.streams, sum = append(x.streams, s), sum+s.slots
	}

	x.streams[0].policy.Tenant = victim
	for _, s := range x.streams {
		s.slots *= x.load * x.slots / sum
		x.tenant(s.policy)
		x.arrive(s)
	}
}

func (x *incident) between(low, high float64) float64 { return low + (high-low)*x.rng.Float64() }

func (x *incident) seconds(low, high float64) time.Duration {
	return time.Duration(x.between(low, high) * float64(time.Second))
}

func (x *incident) arrive(s *stream) {
	x.after(time.Duration(x.rng.ExpFloat64()*float64(x.usual)/s.slots), rankArrive, func() {
		x.sendJobs(s, 1, cmp.Or(s.run, x.usual))
		x.arrive(s)
	})
}

func (x *incident) sendJobs(s *stream, n float64, run time.Duration) {
	if x.replays {
		return
	}
	for range int(n) {
		spec := s.spec
		if x.smsPart > 0 && spec.Operation == "" && x.rng.Float64() < x.smsPart {
			spec.Operation = "sms"
		}

		factor := cmp.Or(x.slower[cmp.Or(spec.Operation, "op")], 1)
		ran := time.Duration(float64(run) * factor * x.between(0.5, 1.5))
		x.submit(job{
			tenant: s.policy.Tenant, class: x.lane.Class, run: ran, throttle: s.throttle,
			failures: s.failures,
			spec:     spec,
		})
	}
}

// replay replaces all future jobs with those that another cell got. The same seed would not repeat
// them, because the leader and the workers draw from the same generator.
func (x *incident) replay(other *incident) {
	x.replays = true
	for _, p := range other.order[len(x.order):] {
		same := job{tenant: p.tenant, class: p.class, run: p.run}
		x.at(p.at, rankArrive, func() { x.submit(same) })
	}
}

// pass advances the clock and samples the statistics every second, as a server does.
func (x *incident) pass(d time.Duration) {
	for range d / time.Second {
		x.runFor(time.Second)
		x.lead.Query().Measures(x.now).Sample(x.now)
	}
}

// period lets the cell recover, because an incident's tail must not change its diagnosis.
func (x *incident) period() measure.Attainment {
	x.pass(90 * time.Second)
	search := measure.Search{Size: 100}
	for search.Step(x.lead.Query().Measures(x.now)) {
	}
	at := slices.IndexFunc(search.Found, func(s *measure.Standing) bool { return s.Lane == x.lane })
	return search.Found[at].Period
}

func (x *incident) burst() {
	x.sendJobs(x.streams[0], x.slots*x.between(10, 40)/x.usual.Seconds(), x.usual)
}

func (x *incident) limit() {
	s := x.streams[0]
	s.slots = max(s.slots, 1.5)
	p, half := s.policy, s.slots/2
	p.Epoch = 2
	switch x.rng.IntN(5) {
	case 0:
		p.RunningMax = max(1, int64(half))
	case 1:
		p.Limit = cell.Rate(half * cell.Unit)
	case 2:
		p.Starts = tenancy.StartRate{Jobs: int64(10 * half), Per: 10 * x.usual}
	case 3:
		s.spec.Keys = []cell.ConcurrencyKey{{Key: "k", Max: max(1, int64(half))}}
	default:
		p.Organization = "o"
		x.organization(tenancy.OrganizationPolicy{
			Organization: "o", Weight: p.Weight, Limit: cell.Rate(half * cell.Unit),
		})
	}
	x.tenant(p)
	x.pass(x.lasts)
}

// longJobs are of the usual operation, so they pass for short ones until they hold the slots.
func (x *incident) longJobs() {
	s := &stream{policy: tenancy.TenantPolicy{Tenant: culprit}}
	x.sendJobs(s, x.slots*x.between(1, 3), x.seconds(20, 90))
	x.pass(x.lasts)
}

// longJobsAndDecoy adds a tenant with many more jobs than the culprit, which are harmless.
func (x *incident) longJobsAndDecoy() {
	x.after(x.seconds(3, 10), rankArrive, func() {
		x.sendJobs(x.streams[1], 30*x.slots, x.usual/4)
	})
	x.longJobs()
}

func (x *incident) newOperation() {
	x.streams[0].spec.Operation = "new"
	x.pass(x.lasts)
	k := x.worker("late", int(x.slots), 0)
	k.offer = []cell.Operation{"new"}
	k.start()
}

func (x *incident) scaleDown()   { x.without((*worker).drain) }
func (x *incident) deadWorkers() { x.without((*worker).kill) }

// without stops enough workers to overload the rest, and replaces them later.
func (x *incident) without(end func(*worker)) {
	gone := x.workers[max(1, int(0.7*x.load*float64(len(x.workers)))):]
	for _, k := range gone {
		end(k)
	}
	x.pass(x.lasts)
	for _, k := range gone {
		x.worker(k.id.Name+"-new", k.slots, k.prefetch).start()
	}
}

// fence stalls a move while jobs of the victim become ready.
func (x *incident) fence() {
	s := *x.streams[0]
	s.spec.NotBefore = x.now.Add(time.Second)
	x.sendJobs(&s, 2+s.slots*x.between(8, 16)/x.usual.Seconds(), x.usual)
	x.run(x.now)
	x.mode(cell.ModeFenced)
	x.pass(x.seconds(8, 40))
	x.mode(cell.ModeOpen)
}
