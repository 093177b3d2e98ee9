package change

import (
	"math"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// operationsMax limits the operations that have a record. Submissions alone may create only
	// submittedMax, so that invented names cannot crowd out the operations that run. Further ones have
	// no row until another has been idle for idleMax.
	operationsMax, submittedMax = 1024, 512
	idleMax                     = time.Hour

	// Jobs seem to hang if they take hangFactor times as long as usual, and longestFactor times as long
	// as any that has succeeded lately.
	hangFactor, longestFactor = 10, 2
	// An operation surges if its arrivals are burstMin times the usual, or riseMin times while the
	// others' have not risen, and its backlog is spread over as many as crowdMin tenants.
	burstMin, riseMin, crowdMin = 8, 3, 8
)

// operation is the record of an operation, for all tenants.
type operation struct {
	Record

	only   cell.TenantID // empty once a second tenant has used it
	sums   operationSums
	surges bool

	// longest is the run time of its longest success in seconds, or 0. It fades over idleMax.
	longest float32
	// sinceSuccess counts the seconds since its latest success.
	sinceSuccess float32
}

// operationSums holds a round's running and waiting jobs of an operation.
type operationSums struct {
	running, logs    float64 // of the running jobs' times so far, in seconds, plus one
	waiting, squares float64 // of the lanes' waiting jobs
	unoffered        bool
}

// Symptoms says what is unusual about an operation.
type Symptoms struct {
	Operation cell.Operation
	// Slots are those that it holds now.
	Slots   float64
	Waiting float64
	// Slower is set if its jobs take longer than usual or, if that is not known, than those that have
	// ended. Hangs is set if they take far longer than any that has succeeded.
	Slower, Hangs bool
	Stopped       bool // none has succeeded in the second half of their run time
	Fails         bool // more of its attempts do than usual
	MostlyFails   bool // at least half of them do
	Busier        bool // more of its jobs arrive than usual
	Surges        bool // far more of its jobs have arrived, for many tenants
	Untimed       bool // its usual run time is not known
	New           bool // it has appeared since the table began
}

// operation returns a record, or nil if there is none and there are already most.
func (t *Table) operation(name cell.Operation, tenant cell.TenantID, most int) *operation {
	o := t.operations[name]
	switch {
	case o != nil && o.only != tenant:
		o.only = ""
	case o == nil && name != "" && len(t.operations) < most:
		if t.operations == nil {
			t.operations = map[cell.Operation]*operation{}
		}
		o = &operation{Record: t.newRecord(), only: cell.TenantID(strings.Clone(string(tenant)))}
		t.operations[cell.Operation(strings.Clone(string(name)))] = o
	}
	return o
}

func (o *operation) succeed(ran time.Duration) {
	o.longest = max(o.longest, float32(ran.Seconds()), runMin)
	o.sinceSuccess = 0
}

func (o *operation) fade(i interval) {
	o.longest /= 1 + i.seconds/float32(idleMax.Seconds())
	o.sinceSuccess += i.seconds
}

// sample takes the geometric mean of the running jobs' times, which a single long job changes little.
func (s *operationSums) sample() Sample {
	mean := math.Expm1(s.logs / max(1e-9, s.running))
	return Sample{
		Slots: s.running, Waiting: s.waiting, RunningFor: time.Duration(mean * float64(time.Second)),
	}
}

// tenants returns among how many tenants the backlog is spread, if they had equal parts.
func (s *operationSums) tenants() float64 { return s.waiting * s.waiting / max(1, s.squares) }

// followSurge notes when a surge begins. It lasts until its backlog is gone, however long ago the
// jobs arrived.
func (o *operation) followSurge(c, total *Comparison) {
	others := total.Now[Arrivals] - c.Now[Arrivals]
	usualOthers := total.Usual[Arrivals] - c.Usual[Arrivals]
	alone := usualOthers > c.Usual[Arrivals]/10 && others < factorMin*usualOthers

	rose := c.rose(Arrivals) && (c.Now[Arrivals] >= burstMin*c.Usual[Arrivals] ||
		(alone && c.Now[Arrivals] >= riseMin*c.Usual[Arrivals]))
	switch tenants := o.sums.tenants(); {
	case rose && tenants >= crowdMin:
		o.surges = true
	case tenants < crowdMin/2:
		o.surges = false
	}
}

func (o *operation) symptoms(name cell.Operation, c *Comparison) Symptoms {
	s := Symptoms{
		Operation: name, Slots: o.sums.running, Waiting: o.sums.waiting,
		Busier: c.rose(Arrivals), MostlyFails: c.Now[Failed] >= 0.5,
		Fails: c.rose(Failed), Surges: o.surges, Untimed: c.Usual[Run] == Unknown, New: o.appeared,
	}
	s.Slower = c.rose(Run) || (s.Untimed && o.overruns())

	usual := c.Usual[Run]
	if s.Untimed {
		usual = o.longest
	}
	long := c.Now[Run] >= max(float32(longRun.Seconds()), hangFactor*usual)
	unfinished := o.overruns() || s.MostlyFails

	// Only an earlier success tells a hang from long jobs. The mean would not, because a few long jobs
	// among many short ones hold most of the slots.
	s.Hangs = long && unfinished && o.outlastedBy(c.Now[Run])
	s.Stopped = o.sinceSuccess > c.Now[Run]/2
	return s
}

// outlastedBy reports whether a run time is far longer than any recent success.
func (o *operation) outlastedBy(seconds float32) bool {
	return o.longest > 0 && seconds > longestFactor*o.longest
}

func (o *operation) idle() bool {
	return o.silence > float32(idleMax.Seconds()) && o.changed == 0 && o.sums == operationSums{}
}
