package measure

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

func TestSplitIsBlamedOnlyForItsOwnDelay(t *testing.T) {
	// In each second of a phase, the wait at the front of the lane changes by growth.
	type phase struct {
		seconds int
		split   bool
		growth  time.Duration
	}
	const ms = time.Millisecond
	halved, flood := phase{30, true, 400 * ms}, phase{30, false, time.Second}

	for name, c := range map[string]struct {
		phases []phase
		blamed bool
	}{
		"during the split":        {[]phase{halved}, true},
		"the backlog drains":      {[]phase{halved, {50, false, -100 * ms}}, true},
		"the backlog stays":       {[]phase{halved, {400, false, 0}}, false},
		"a flood follows":         {[]phase{halved, flood}, false},
		"a flood came first":      {[]phase{flood, {200, true, 0}}, false},
		"a flood is not late yet": {[]phase{{4, false, time.Second}, {30, true, time.Second}}, false},
		"a brief split":           {[]phase{{1, true, time.Second}, {16, false, 400 * ms}}, false},
		"a later backlog": {
			[]phase{halved, {60, false, -time.Second}, {20, false, 400 * ms}}, false,
		},
	} {
		for _, part := range []cell.WaitPart{
			cell.WaitRunningCap, cell.WaitStartRate, cell.WaitLimit, cell.WaitBudget, cell.WaitKey,
		} {
			f := newLeader(func(c *Config) { c.Objectives[1].Within = 5 * time.Second })
			f.c.Ready(batch("acme"), start)

			var wait time.Duration
			for _, p := range c.phases {
				for second := range p.seconds {
					wait = max(0, wait+p.growth)
					s := LaneSample{Ready: int64(wait / (100 * ms)), Running: 2, Oldest: waitFor(part, wait)}
					if p.split {
						s.SplitFor = time.Duration(second+1) * time.Second
					}
					f.lanes["acme"] = s
					f.pass(time.Second)
				}
			}

			want := cause.OfPart(part)
			if c.blamed && part != cell.WaitKey { // a concurrency key is not halved
				want = cause.Move
			}
			if got := f.c.BacklogCause(batch("acme")); got != want {
				t.Errorf("%s, at %v: the cause is %v, want %v", name, part, got, want)
			}
		}
	}
}
