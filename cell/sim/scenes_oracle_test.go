package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/sched"
)

// scoreOracle finds by bisection the fewest held slots that isolate the scene, up to most.
func (s *scene) scoreOracle(t *testing.T, most int, alone float64) score {
	t.Helper()
	try := func(held int) score {
		p := Policy{Name: fmt.Sprint("oracle", held), New: func(x *Scenario) (Dispatcher, error) {
			d, err := s.policy(t, sched.IsolationOff, 0).New(x)
			others, _ := d.(*fairlead)
			return &oracle{fairlead: others, spare: s.Slots - held}, err
		}}
		x := s.score(s.play(t, s.jobs, p), alone)
		x.Held = held
		return x
	}
	best := try(most)
	for low := 0; best.Isolated && low < best.Held; {
		if x := try((low + best.Held) / 2); x.Isolated {
			best = x
		} else {
			low = x.Held + 1
		}
	}
	return best
}

// oracle knows the floods. They go last, and leave a fixed number of slots free.
type oracle struct {
	*fairlead

	flood []*Record
	spare int // free slots beyond the held ones
}

func (o *oracle) Arrive(now time.Duration, r *Record) error {
	if r.Job.Cohort != cohortFlood {
		return o.fairlead.Arrive(now, r)
	}
	o.flood = append(o.flood, r)
	return nil
}

func (o *oracle) Next(now time.Duration, workers int) (*Record, bool) {
	r, ok := o.fairlead.Next(now, workers)
	if !ok && o.spare > 0 && len(o.flood) > 0 {
		r, o.flood, ok = o.flood[0], o.flood[1:], true
	}
	if ok {
		o.spare--
	}
	return r, ok
}

func (o *oracle) Complete(now time.Duration, r *Record) {
	o.spare++
	if r.Job.Cohort != cohortFlood {
		o.fairlead.Complete(now, r)
	}
}
