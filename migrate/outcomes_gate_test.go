package migrate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// canaryScene holds the inputs by which the batch class, which switches first, is judged.
type canaryScene struct {
	*inputs

	source, target *LaneSeen
}

// newCanaryScene returns a migration one minute after a class has switched. The batch class is idle
// at the target, and 100 of its jobs succeeded at the source.
func newCanaryScene(t *testing.T, switched cell.Class) canaryScene {
	t.Helper()
	w := reach(t, DefaultOptions(), inPhase(switched, Observing))
	in := &inputs{r: &w.r, o: &w.o, now: w.now.Add(time.Minute), cfg: w.cfg}
	s := canaryScene{in, in.seen(w.r.Source, cell.ClassBatch), in.seen(w.r.Target, cell.ClassBatch)}

	s.source.Health = Health{Window: 5 * time.Second, Known: HealthWindows}
	s.source.Outcomes = Outcomes{Known: true, Total: JobCount{Succeeded: 100}}
	s.target.Health = s.source.Health
	s.target.Outcomes = Outcomes{Known: true}
	return s
}

// The last job at the target has failed in each case.
func TestOutcomesGate(t *testing.T) {
	jobs := func(succeeded, failed int64) JobCount { return JobCount{succeeded, failed} }
	for name, c := range map[string]struct {
		before, now, window JobCount
		failedRetries       int64 // in each of the source's windows
		shared, doubt       bool
		want                GateResult
		text                string
	}{
		"a fifth keeps failing": {
			before: jobs(100, 0), now: jobs(40, 10), window: jobs(4, 1), want: Fail,
		},
		"fewer keep failing": {
			before: jobs(100, 0), now: jobs(40, 10), window: jobs(5, 1), want: Pass,
		},
		"most fail in both cells": {
			before: jobs(30, 70), now: jobs(3, 7), window: jobs(0, 1), want: Pass,
		},
		"a fifth fails on shared workers": {
			before: jobs(100, 0), now: jobs(40, 10), window: jobs(4, 1), shared: true,
			want: Warn, text: "the same workers",
		},
		"the first few fail on shared workers": {
			before: jobs(100, 0), now: jobs(0, 3), shared: true, want: Warn, text: "the same workers",
		},
		"one fails on shared workers": {
			before: jobs(100, 0), now: jobs(40, 1), shared: true, want: Pass,
		},
		"half of a few fail":             {before: jobs(100, 0), now: jobs(2, 2), want: Warn},
		"16 failures without a baseline": {now: jobs(0, 16), want: Warn, doubt: true},
		"17 failures without a baseline": {now: jobs(0, 17), want: Fail},
		"the source had only failed retries": {
			now: jobs(0, 17), failedRetries: 1, want: Warn, text: "failed too",
		},
		"the source had successes too": {
			before: jobs(100, 0), now: jobs(0, 17), failedRetries: 1, want: Fail,
		},
	} {
		s := newCanaryScene(t, cell.ClassInteractive)
		s.o.SharedWorkers = c.shared
		s.source.Outcomes.Total = c.before
		s.source.Health.each(withFailures(c.failedRetries))
		s.target.Outcomes = Outcomes{
			Known: true, Total: c.now, Windows: [HealthWindows]JobCount{c.window, c.window}, Streak: 1,
		}

		g, doubt := s.outcomesGate(cell.ClassBatch)
		if g.Verdict != c.want || doubt != c.doubt || !strings.Contains(g.Evidence, c.text) {
			t.Errorf("%s: got %+v and doubt = %v, want %v, %q and %v",
				name, g, doubt, c.want, c.text, c.doubt)
		}
	}
}

func TestCanaryIsExtendedOnlyIfThatCanHelp(t *testing.T) {
	const first, second = cell.ClassBatch, cell.ClassInteractive
	for name, c := range map[string]struct {
		canary                     cell.Class
		failed, granted, ready     int64
		olderSource, off, extended bool
	}{
		"jobs fail":                        {canary: second, failed: 3, granted: 3, extended: true},
		"jobs fail under halved limits":    {canary: first, failed: 3, granted: 3},
		"the source has no counts":         {canary: second, failed: 3, granted: 3, olderSource: true},
		"the count is within reach":        {canary: second, granted: 50, extended: true},
		"the count is out of reach":        {canary: second, granted: 3},
		"no job has started":               {canary: second, ready: 5, extended: true},
		"no job has started, in no canary": {canary: second, ready: 5, off: true},
	} {
		s := newCanaryScene(t, c.canary)
		s.source.Outcomes.Known = !c.olderSource
		s.target.Outcomes = Outcomes{Known: true, Total: JobCount{Failed: c.failed}, Streak: c.failed}
		s.target.Granted, s.target.Ready = c.granted, c.ready
		if c.off {
			s.r.Options.CanaryTime = 0
		}

		if _, pending := s.canaryPending(cell.ClassBatch); pending != c.extended {
			t.Errorf("%s: pending = %v, want %v", name, pending, c.extended)
		}
	}
}

func TestSecondCanaryRepeatsOnlyTheFirstClassProblems(t *testing.T) {
	slowBacklog := func(s canaryScene) {
		s.source.Health, s.target.Health = healthyLane(), healthyLane()
		s.source.Health.each(readyLeast(10))
		s.target.Health.each(readyLeast(10))
		s.target.Health.each(starting(1))
	}
	for name, c := range map[string]struct {
		edit func(canaryScene)
		want []string
	}{
		"too few jobs":             {func(canaryScene) {}, []string{GateErrors}},
		"enough jobs":              {func(s canaryScene) { s.target.Outcomes.Total.Succeeded = 10 }, nil},
		"the split left a backlog": {slowBacklog, nil},
		"a somewhat longer wait": {func(s canaryScene) {
			s.o.Source.Slots, s.o.Target.Slots = 12, 7
			s.lane(cell.ClassBatch).Wait = time.Minute
			s.target.PredictedWait = 3 * time.Minute
			s.target.Outcomes.Total.Succeeded = 10
		}, nil},
		"a slow switch without a first canary": {
			func(s canaryScene) { s.r.Reason = "rebalance" },
			[]string{GateGrants, GateWait, GateErrors, GateStart, GateRate},
		},
	} {
		s := newCanaryScene(t, cell.ClassInteractive)
		c.edit(s)

		var got []string
		for _, g := range s.canaryGates(cell.ClassBatch) {
			got = append(got, g.Name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the gates are %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyTheErrorsWarningOutlastsTheCanary(t *testing.T) {
	s := newCanaryScene(t, cell.ClassBatch)
	got := s.unjudged([]Gate{
		warn(GateStart, "few starts"), warn(GateErrors, "few jobs"), gate(GateErrors, true, "none"),
	})
	if evidenceOf(got) != "few jobs" {
		t.Errorf("the remaining gates are %+v", got)
	}
}

// Five jobs are ready, and none is running. The target started its last one long ago.
func TestGrantsGateBetweenStarts(t *testing.T) {
	const ready, starved = "5 are ready", "5 are ready; 0 of 8 slots are in use"
	for name, c := range map[string]struct {
		edit   func(canaryScene)
		want   GateResult
		suffix string
	}{
		"starts have ceased": {func(canaryScene) {}, Fail, starved},
		"short jobs start":   {func(s canaryScene) { s.target.Health.latest(starting(1)) }, Pass, ready},
		"a new leader":       {func(s canaryScene) { s.target.Health.Known = 0 }, Pass, ready},
		"a limit":            {func(s canaryScene) { s.target.Blocked = 5 }, Pass, "0 could start"},
		"the jobs are new":   {func(s canaryScene) { s.target.OldestWait = time.Second }, Pass, starved},
		"new jobs keep expiring": {func(s canaryScene) {
			s.target.OldestWait = time.Second
			s.now = s.now.Add(s.cfg.GateTimeout)
		}, Fail, starved},
	} {
		s := newCanaryScene(t, cell.ClassBatch)
		s.o.Target.Slots, s.o.Target.SlotsUsed = 8, 0
		s.target.Granted, s.target.Ready = 3, 5
		c.edit(s)

		g := s.grantsGate(cell.ClassBatch)
		if g.Verdict != c.want || !strings.HasSuffix(g.Evidence, c.suffix) {
			t.Errorf("%s: got %+v, want %v and %q", name, g, c.want, c.suffix)
		}
	}
}

func TestCanaryNamesOnlyACountThatItAwaits(t *testing.T) {
	for name, c := range map[string]struct {
		canary cell.Class
		jobs   int64
		named  bool
	}{
		"the first canary":  {cell.ClassBatch, DefaultOptions().CanaryJobs, false},
		"no count":          {cell.ClassBatch, 0, false},
		"a chosen count":    {cell.ClassBatch, 7, true},
		"the second canary": {cell.ClassInteractive, DefaultOptions().CanaryJobs, true},
	} {
		s := newCanaryScene(t, c.canary)
		s.r.Options.CanaryJobs = c.jobs
		if goal := s.r.canaryGoal(c.canary); strings.Contains(goal, "granted") != c.named {
			t.Errorf("%s: it waits for %s", name, goal)
		}
	}

	for want, o := range map[string]Options{
		"for 5s": {CanaryTime: 5 * time.Second},
		"for 0s": {CanaryJobs: 7},
	} {
		if got := o.canaryText(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
