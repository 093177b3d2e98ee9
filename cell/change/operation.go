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
)

// operation is the record of an operation, for all tenants.
type operation struct {
	Record

	only cell.TenantID // empty once a second tenant has used it
	sums operationSums

	// longest is the run time of its longest success in seconds, or 0. It fades over idleMax.
	longest float32
}

// operationSums holds a round's running and waiting jobs of an operation.
type operationSums struct {
	running, logs float64 // of the running jobs' times so far, in seconds, plus one
	waiting       float64
	unoffered     bool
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
}

func (o *operation) fade(i interval) {
	o.longest /= 1 + i.seconds/float32(idleMax.Seconds())
}

// sample takes the geometric mean of the running jobs' times, which a single long job changes little.
func (s *operationSums) sample() Sample {
	mean := math.Expm1(s.logs / max(1e-9, s.running))
	return Sample{
		Slots: s.running, Waiting: s.waiting, RunningFor: time.Duration(mean * float64(time.Second)),
	}
}

// outlastedBy reports whether a run time is far longer than any recent success.
func (o *operation) outlastedBy(seconds float32) bool {
	return o.longest > 0 && seconds > longestFactor*o.longest
}

func (o *operation) idle() bool {
	return o.silence > float32(idleMax.Seconds()) && o.changed == 0 && o.sums == operationSums{}
}
