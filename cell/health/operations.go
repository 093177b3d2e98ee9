package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// OperationsMax limits the operations that are counted by name. Further ones count as Other
	// until an operation has had no attempt for a Window.
	OperationsMax = 1024
	// OperationsWindow is the period over which an operation's attempts are counted.
	OperationsWindow = 5 * time.Minute
	// Other stands for the operations beyond OperationsMax. It is not a valid operation name.
	Other = "(other)"

	operationBuckets = int64(OperationsWindow / (Window / buckets))
)

// Attempts counts the attempts of an operation that have ended.
type Attempts struct {
	// Failed includes lost attempts, but not throttled ones.
	Succeeded, Failed, Throttled int64
	// RunSeconds is the total run time of the attempts that succeeded.
	RunSeconds float64
}

func (a *Attempts) add(other Attempts) {
	a.Succeeded += other.Succeeded
	a.Failed += other.Failed
	a.Throttled += other.Throttled
	a.RunSeconds += other.RunSeconds
}

// Operations counts all tenants' recent attempts by operation. The zero value is empty.
type Operations struct {
	byName map[string]*attemptWindow
	swept  cell.Instant
}

// attemptWindow has one bucket more than the window, because the newest is still in progress.
type attemptWindow struct {
	latest int64 // the number of the newest bucket, counted from the epoch
	counts [operationBuckets + 1]Attempts
}

// Add counts attempts that ended at now.
func (o *Operations) Add(now cell.Instant, name string, a Attempts) {
	w, n := o.window(now, name), bucketOf(now)
	size := int64(len(w.counts))
	for w.latest = max(w.latest, n-size); w.latest < n; {
		w.latest++
		w.counts[w.latest%size] = Attempts{}
	}
	w.counts[w.latest%size].add(a)
}

func (o *Operations) window(now cell.Instant, name string) *attemptWindow {
	if w := o.byName[name]; w != nil {
		return w
	}

	if len(o.byName) >= OperationsMax && now.Sub(o.swept) > time.Minute {
		o.swept = now
		for name, w := range o.byName { // order-free: every expired window is dropped
			if w.latest <= bucketOf(now)-buckets {
				delete(o.byName, name)
			}
		}
	}
	if len(o.byName) >= OperationsMax && name != Other {
		return o.window(now, Other)
	}

	if o.byName == nil {
		o.byName = map[string]*attemptWindow{}
	}
	w := &attemptWindow{}
	o.byName[strings.Clone(name)] = w
	return w
}

// Operation is the recent attempts of one operation.
type Operation struct {
	Attempts

	Name string
}

// Recent returns the operations that have had attempts since from, ordered by name. from is the
// start of the bucket in which the OperationsWindow begins.
func (o *Operations) Recent(now cell.Instant) (all []Operation, from cell.Instant) {
	first := max(0, bucketOf(now)-operationBuckets)
	for name, w := range o.byName { // order-free: sorted below
		sum := Operation{Name: name}
		for n := max(first, w.latest-operationBuckets); n <= w.latest; n++ {
			sum.add(w.counts[n%int64(len(w.counts))])
		}
		if sum.Attempts != (Attempts{}) {
			all = append(all, sum)
		}
	}

	slices.SortFunc(all, func(a, b Operation) int { return cmp.Compare(a.Name, b.Name) })
	return all, cell.Instant(first * int64(Window/buckets))
}
