package reconcile

import (
	"fmt"
	"testing"
)

func TestAutopilotMovesSmallTenantsTogether(t *testing.T) {
	c := newCluster(t)
	run := func(lines ...string) {
		for _, line := range lines {
			c.command(t, line)
		}
	}
	check := func(when string, want int) {
		t.Helper()
		if got := len(Autopilot(c.view(), c.seen, c.now, c.cfg).Starts); got != want {
			t.Fatalf("%s: %d migrations start, want %d\n%s", when, got, want, c.survey())
		}
	}

	run("autopilot on", "cell one compute=1000", "agents a of=one", "do")
	for i := range 60 {
		run(fmt.Sprintf("tenant t%02d", i), "do")
	}
	run("cell two compute=1000", "agents b of=two", "do", "do", "time 25h")
	check("beside a new cell", smallMovesMax)

	run("do")
	check("while those are under way", 0)

	run("advance t00 to=cut_over")
	check("after one has cut over", 1)
}
