package drr

import "github.com/fairlead/fairlead/cell/arith"

// IdleClock accumulates idle time for many Rings that share the same servers, such as those of all
// organizations in a class. Reporting time takes constant time. Each Ring catches up when it is
// next used, exactly as if [Ring.Idle] had been called at the time. The zero value is ready for
// use. The clock stops after 2^63 micro-units.
//
// It is not safe for concurrent use, nor are the Rings that share it.
type IdleClock struct {
	all  int64
	sets [MaxSets]int64
}

// Pass reports that one of the set's servers was idle for the given time, in micro-units of cost,
// because no flow was waiting.
func (c *IdleClock) Pass(set SetID, microunits int64) {
	if set < MaxSets {
		c.sets[set] = arith.Add(c.sets[set], max(microunits, 0))
	}
}

// PassAll is Pass for every set.
func (c *IdleClock) PassAll(microunits int64) { c.all = arith.Add(c.all, max(microunits, 0)) }

// passed returns a set's total idle time.
func (c *IdleClock) passed(set SetID) int64 { return arith.Add(c.all, c.sets[set]) }
