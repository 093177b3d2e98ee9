package cellserver

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
)

// The keys that a flood leaves behind are not walked at once, though its jobs are gone.
func TestKeysMakeAStateLarge(t *testing.T) {
	c := newCrowd(t)
	c.tenant("acme")
	if c.flush(); !small(c.s.state) {
		t.Error("an empty cell is not checked at once")
	}
	for i := range wholeMax {
		id := c.job("acme", func(sp *engine.Spec) { sp.Key, sp.Retention = fmt.Sprint(i), time.Second })
		c.add(&engine.CancelFact{ID: id, Tenant: "acme"})
	}
	c.flush()
	for c.now = c.now.Add(time.Minute); c.s.state.JobCount() > 0 && c.index < 100; {
		c.flush()
	}
	if s := c.s.state; s.JobCount() > 0 || small(s) {
		t.Errorf("%d jobs and %d keys, checked at once: %v", s.JobCount(), s.Keys(), small(s))
	}
}
