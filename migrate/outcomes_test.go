package migrate

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestChanceOf(t *testing.T) {
	for _, c := range []struct {
		source, target JobCount
		want           float64
	}{
		{JobCount{}, JobCount{}, 1},
		{JobCount{}, JobCount{Succeeded: 1, Failed: 1}, 1 - 3.0/4*4/5},
		{JobCount{}, JobCount{Failed: 17}, 1.0 / 1140},
		{JobCount{Succeeded: 10}, JobCount{Failed: 5}, 1.0 / 8568},
		{JobCount{Succeeded: 1e9}, JobCount{Succeeded: 1e9}, 1},
		{JobCount{Failed: 1e9}, JobCount{Succeeded: 1e9}, 1},
	} {
		if got := chanceOf(c.source, c.target); !(math.Abs(got-c.want) < 1e-9) {
			t.Errorf("chanceOf(%+v, %+v) = %g, want %g", c.source, c.target, got, c.want)
		}
	}
}

// Ten interactive jobs succeeded at the source. The target's counts stay the same throughout.
func TestRareJobs(t *testing.T) {
	i := cell.ClassInteractive.Index()
	failures := func(n int64) Outcomes {
		return Outcomes{Known: true, Total: JobCount{Failed: n}, Streak: n}
	}

	for name, c := range map[string]struct {
		target   Outcomes
		edit     func(*simulator)
		reversed bool
		seconds  int
		warning  string
	}{
		"all fail": {target: failures(5), reversed: true, seconds: 40},
		"bad jobs after a good one": {
			target:  Outcomes{Known: true, Total: JobCount{Succeeded: 1, Failed: 20}, Streak: 20},
			seconds: 301, warning: "too few jobs",
		},
		"all succeed": {
			target: Outcomes{Known: true, Total: JobCount{Succeeded: 5}}, seconds: 31,
		},
		"recovered": {
			target: Outcomes{Known: true, Total: JobCount{Succeeded: 1, Failed: 30}}, seconds: 31,
		},
		"idle":          {target: failures(0), seconds: 31, warning: "too few jobs"},
		"one failure":   {target: failures(1), seconds: 31, warning: "too few jobs"},
		"four failures": {target: failures(4), seconds: 301, warning: "too few jobs"},
		"an older cell": {seconds: 31, warning: "too few attempts"},
		"shared workers": {
			target: failures(30), seconds: 31, warning: "the same workers",
			edit: func(w *simulator) { w.o.SharedWorkers = true },
		},
		"an outage": {
			target: failures(30), seconds: 31, warning: "failed too",
			edit: func(w *simulator) { w.o.Source.Lanes[1-i].Outcomes = failures(3) },
		},
		"an evacuation": {
			target: failures(30), seconds: 4,
			edit: func(w *simulator) { w.r.Options.CanaryTime = 2 * time.Second },
		},
	} {
		w := reach(t, DefaultOptions(), inPhase(cell.ClassInteractive, Observing))
		source, target := &w.o.Source.Lanes[i], &w.o.Target.Lanes[i]
		source.Outcomes = Outcomes{Known: true, Total: JobCount{Succeeded: 10}}
		source.Health = Health{Window: 5 * time.Second, Known: HealthWindows}
		target.Outcomes, target.Health = c.target, source.Health
		if c.edit != nil {
			c.edit(w)
		}

		seconds := 0
		for w.r.State == Ramping && seconds < 1000 {
			seconds++
			w.now = w.r.Lanes[i].ActivatedAt.Add(time.Duration(seconds) * time.Second)
			w.o.Source.At, w.o.Target.At = w.now, w.now
			w.round(&Plan{})
		}

		if (w.r.State == Reversing) != c.reversed || seconds != c.seconds {
			t.Errorf("%s: it is %s after %d s", name, w.r.State, seconds)
		}

		var warning string
		for _, g := range Gates(w.r, w.o, w.cfg) {
			if g.Name == GateErrors {
				warning += g.Evidence
			}
		}
		if !strings.Contains(warning, c.warning) || (warning == "") != (c.warning == "") {
			t.Errorf("%s: the warning is %q, want %q", name, warning, c.warning)
		}
	}
}
