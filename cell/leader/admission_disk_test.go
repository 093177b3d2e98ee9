package leader

import (
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
)

func TestStateStopsGrowingOnAFullDisk(t *testing.T) {
	c := newSizedCell(t, 1<<30, largeDisk)
	result := engine.Payload{Kind: engine.PayloadData, Data: make([]byte, 60_000)}
	finish := func(tenant, jobs int) (stored int64) {
		c.mustSubmit(jobs, sizedJob{tenant: tenant})
		c.work(func(Leased) Outcome { return Outcome{Kind: engine.OutcomeSuccess, Result: result} })
		return c.state.Footprint().Disk
	}
	c.lead.SetUsableDisk(largeDisk)
	finish(1, 10)
	before := finish(0, 400)

	for range 4 {
		c.lead.SetUsableDisk(1)
		if got := finish(0, 100); got < before || got > before+before/8 {
			t.Fatalf("on a full disk the state has %d bytes, want about %d", got, before)
		}
	}
	if got := c.lane(1).Evictions(); got != (engine.Evictions{}) {
		t.Errorf("the small tenant has the evictions %+v, want none", got)
	}

	c.lead.SetUsableDisk(largeDisk)
	if got, want := finish(0, 200), before+before/3; got < want {
		t.Errorf("with free space the state has %d bytes, want at least %d", got, want)
	}
}
