package users

import (
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// Length is the time for which users submit jobs and things go wrong. A run then goes on until all
// jobs have finished.
const Length = 45 * time.Second

// The cells of a site. The first has three replicas, and the second has one.
const (
	CellA = "cell-a"
	CellB = "cell-b"
)

// A Site describes the cluster that a plan needs.
type Site struct {
	Cells     map[string]int // replicas by cell
	Encrypted bool
	// DiskBytes, if set, is the size of the disk of CellB.
	DiskBytes int64
	// Skew is how far the replicas' clocks may be wrong in either direction.
	Skew time.Duration
}

// A Plan is everything that users will do in one run.
type Plan struct {
	Seed uint64
	Site Site

	workers   []int    // slots
	prefixes  []string // that the workers offer
	budgets   []ledger.Budget
	troubles  []trouble
	tenants   []*tenant
	incidents []incident
}

// A tenant is one customer's settings and submissions.
type tenant struct {
	ledger.Tenant
	cohort int
	// ownKey is set if it has an API key of its own. The others share the platform's.
	ownKey bool
	waves  []wave
	// every is the interval of its schedule, if it has one.
	every time.Duration
}

// operation returns the operation of the tenant's orders.
func (t *tenant) operation() string { return t.waves[0].orders[0].Operation }

func (t *tenant) limited() bool {
	return t.RunningMax+t.StartRate+t.Quota+t.SubmitRate+t.BacklogMax > 0
}

// A wave is the jobs of one call.
type wave struct {
	at     time.Duration
	orders []*order
	// batch, if set, is created before the call, and then closed with the followers.
	batch     string
	followers []*order
	// purgeAfter, if set, is when the user cancels the whole wave by its label.
	purgeAfter time.Duration
}

// An order is one job, what its handler will do, and what its user will do about it.
type order struct {
	ledger.Request
	work
	// ownKey is set if the user gives an idempotency key. Otherwise the SDK generates one.
	ownKey bool
	// followUp happens after followUpDelay.
	followUp      followUp
	followUpDelay time.Duration
}

type followUp string

const (
	watch       followUp = "wait for a job"
	peek        followUp = "get a job"
	cancel      followUp = "cancel a job"
	reconsider  followUp = "cancel and retry a job"
	retry       followUp = "retry a failed job"
	repeat      followUp = "repeat a submission"
	reuseKey    followUp = "reuse an idempotency key"
	snoop       followUp = "ask for another tenant's job"
	unconcerned followUp = ""
)

// work is a handler's script. Each step calls the operation's provider.
type work struct {
	steps    int
	stepTime time.Duration
	// checkpoints is set if the handler stores one itself after each step.
	checkpoints bool
	resultBytes int

	// The first mishaps runs end in the mishap, each after completing stride steps.
	mishap          mishap
	mishaps, stride int
	// pause is the wait that a snooze or a rejection asks for.
	pause time.Duration
}

type mishap string

const (
	fails    mishap = "fails"
	panics   mishap = "panics"
	givesUp  mishap = "fails fatally"
	snoozes  mishap = "snoozes"
	rejected mishap = "is rejected"
	hangs    mishap = "hangs"
	sticks   mishap = "ignores its timeout"
	crashes  mishap = "kills its worker"
	strays   mishap = "loses its network"
	lingers  mishap = "outlasts a deploy"
	unharmed mishap = ""
)

// always is a number of mishaps that no job outlasts.
const always = 1 << 20

// A trouble is a period in which an operation's provider fails, rejects or hangs every call.
type trouble struct {
	ledger.Span
	operation string
	mishap    mishap
	// cohort, if not 0, limits the trouble to the accounts of those tenants.
	cohort int
}

func (t trouble) affects(caller *tenant) bool {
	return t.operation == caller.operation() && (t.cohort == 0 || t.cohort == caller.cohort)
}

// An incident is something that the operator does, or that happens to the machines.
type incident struct {
	at, length time.Duration
	action     action
	fault      Fault
	// cue, if set, delays a fault until a user is about to do that.
	cue    cue
	tenant *tenant
	worker int
	// stops, if set, makes a migration manual.
	stops *stops
}

type action string

const (
	breakMachine action = "break a machine"
	killWorker   action = "kill a worker"
	deploy       action = "replace a worker"
	rollOut      action = "replace every worker"
	cutWorker    action = "cut off a worker"
	move         action = "move a tenant"
	moveBack     action = "move a tenant and reverse"
	moveAborted  action = "move a tenant and abort"
	evacuate     action = "evacuate a cell"
	pause        action = "pause a tenant"
	reject       action = "pause and reject a tenant"
	halt         action = "pause an operation for all tenants"
	offboard     action = "delete a tenant"
)

type cue string

const (
	submitting    cue = "submitting"
	checkpointing cue = "checkpointing"
	cancelling    cue = "cancelling"
	returning     cue = "returning"
)

// String summarizes the plan.
func (p *Plan) String() string {
	var s strings.Builder
	fmt.Fprintf(&s, "seed %d: %+v, workers with %v slots\n", p.Seed, p.Site, p.workers)
	for _, b := range p.budgets {
		fmt.Fprintf(&s, "  budget %s of %s\n", limitOf(b), b.Operation)
	}
	for _, t := range p.troubles {
		fmt.Fprintf(&s, "  %v to %v: %s %s for cohort %d\n", t.Begin, t.End, t.operation, t.mishap,
			t.cohort)
	}
	for i, t := range p.tenants {
		if i == 0 || t.cohort != p.tenants[i-1].cohort {
			fmt.Fprintf(&s, "  cohort %d from %s in %s: %s\n", t.cohort, t.Name, t.Cell,
				strings.Join(t.Traits, ", "))
		}
	}
	for _, in := range p.incidents {
		fmt.Fprintf(&s, "  %v: %s\n", in.at, in)
	}
	return s.String()
}

func (in incident) String() string {
	switch {
	case in.tenant != nil:
		return fmt.Sprintf("%s (%s)", in.action, in.tenant.Name)
	case in.action == breakMachine:
		return strings.TrimSuffix(fmt.Sprintf("%v of %s", in.fault, in.fault.Cell), " of ")
	default:
		return string(in.action)
	}
}

// limitOf returns a budget's limit as the API takes it.
func limitOf(b ledger.Budget) string {
	limit := fmt.Sprintf("%d/s", b.Rate)
	if b.Metered {
		limit = fmt.Sprintf("%d calls/s", b.Rate)
	} else if b.Concurrency > 0 {
		limit = fmt.Sprintf("%d connections", b.Concurrency)
	}
	if b.PerTenant {
		limit += " per tenant"
	}
	return limit
}
