package measure

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

// The waits of copied jobs say nothing in the first seconds after their lane has arrived.
func TestCauseOfAnArrivedBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		adopted      cause.Reason
		keysWithheld bool
		want         cause.Reason
	}{
		"without a cause":    {want: cause.Unknown},
		"a flood":            {adopted: cause.OwnVolume, want: cause.OwnVolume},
		"at its cap":         {adopted: cause.RunningCap, want: cause.RunningCap},
		"a flood's victim":   {adopted: cause.Neighbour, want: cause.Neighbour},
		"after a long fence": {adopted: cause.Move, want: cause.Move},
		"its keys wait":      {keysWithheld: true, want: cause.Move},
	} {
		f := newLeader(nil)
		f.c.Ready(batch("acme"), start.Add(-time.Hour))
		f.c.Arrived(batch("acme"))
		if c.adopted != cause.Unknown {
			f.c.Inherit(batch("acme"), c.adopted, nil, 0)
		}

		w := waitFor(cell.WaitUnknown, time.Hour)
		w.Parts[cell.WaitSuspended] = time.Minute // as a copy
		for range 2 {
			f.lanes["acme"] = LaneSample{Ready: 1000, Running: 10, Oldest: w, KeysWithheld: c.keysWithheld}
			f.pass(time.Second)
		}
		if got := f.standing("acme").Now.Cause; got != c.want {
			t.Errorf("%s: the cause is %v, want %v", name, got, c.want)
		}
		if got := f.c.BacklogCause(batch("acme")); c.want != cause.Unknown && got != c.want {
			t.Errorf("%s: the next cell would be told %v, want %v", name, got, c.want)
		}
	}
}

func TestALaneThatHasLeftIsNotNearABreach(t *testing.T) {
	f := newLeader(nil)
	f.run("acme", "mail", time.Second, time.Second)

	for _, moved := range []bool{false, true, false} {
		f.moved = map[cell.Lane]bool{batch("acme"): moved}
		f.pass(time.Second)
		if listed := len(f.c.Situation().Nearest) > 0; listed == moved {
			t.Errorf("moved: %t, listed: %t", moved, listed)
		}
	}
}
