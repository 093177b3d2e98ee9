package world

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/proto/wire"
)

var (
	seedsFlag = flag.String("world.seeds", "", "run these `seeds`, such as 17 or 1-2000 or 3,20-29")
	stepsFlag = flag.String("world.steps", "", "run only these `steps` of each seed; 0 for none")
	without   = flag.String("world.without", "",
		"turn these `features` off, such as crashes,quotas")
	shrinking = flag.Bool("world.shrink", true, "shrink the first failure")
	verbose   = flag.Bool("world.verbose", false, "print the history with all calls and logs")
)

const (
	sampleSeeds    = "1,3"
	briefRaceSeeds = "1-3"
	raceSeeds      = "1-12"
	briefSeeds     = "1-30"
	fixedSeeds     = "1-100" // the release workflow runs coverageSeedsMin
	// coverageSeedsMin is the number of seeds from which every generator must have succeeded.
	coverageSeedsMin = 300
	shrinkTriesMax   = 150
	// freezeTimeout is the real time after which a run whose clock stands still counts as frozen.
	// The run as a whole has no limit, because it takes much longer on a busy machine.
	freezeTimeout = 3 * time.Minute
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(300) // the tests allocate heavily on a small live heap
	os.Exit(testenv.Run(m))
}

// skipInSample skips a long test, except in a full run or with -run.
func skipInSample(t *testing.T) {
	t.Helper()
	testenv.NeedFull(t, "it simulates a cluster under load")
}

// skipInSampleUnlessRace is like skipInSample, but the race detector runs the test too. It is for
// the shortest test that reaches some concurrent code, because the detector is ten times slower.
func skipInSampleUnlessRace(t *testing.T) {
	t.Helper()
	if !raceEnabled {
		skipInSample(t)
	}
}

func TestWorld(t *testing.T) {
	seeds := sampleSeeds
	switch {
	case *seedsFlag != "":
		seeds = *seedsFlag
	case testenv.Full():
		seeds = testenv.Seeds(sampleSeeds, briefSeeds, fixedSeeds)
	case raceEnabled && testenv.Brief():
		seeds = briefRaceSeeds
	case raceEnabled:
		seeds = raceSeeds
	}
	t.Setenv("GODEBUG", os.Getenv("GODEBUG")+",tracebacklabels=1")
	var (
		mu        sync.Mutex
		runs      int
		succeeded = map[string]int{}
		first     sync.Once
	)
	t.Cleanup(func() {
		if runs >= coverageSeedsMin && !t.Failed() {
			checkCoverage(t, succeeded)
			if directCalls.Load() == 0 {
				t.Error("no call reached a cell on a stream")
			}
		}
	})
	for _, seed := range parseRanges(t, seeds) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			w := runSeed(t, newScenario(uint64(seed)), &first)
			mu.Lock()
			defer mu.Unlock()
			runs++
			for path, n := range w.history.succeeded {
				succeeded[path] += n
			}
		})
	}
}

// runSeed runs the selected steps of a scenario. Only a test's first failure is shrunk and printed.
func runSeed(t *testing.T, s scenario, first *sync.Once) *world {
	t.Helper()
	w := runInBubble(t, selectSteps(t, s))
	if v := w.violation.Load(); v != nil {
		t.Errorf("seed %d violates %q: %s", s.seed, v.invariant, v.detail)
		first.Do(func() { report(t, w) })
	} else if *verbose {
		t.Logf("features: %v\n%v", w.features(), w.history)
	}
	return w
}

// runInBubble runs a scenario. The seed labels all its goroutines, so a panic's trace shows it.
func runInBubble(t *testing.T, s scenario) (w *world) {
	t.Helper()
	var ticks atomic.Int64
	watching, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		for last := int64(0); pause(watching, freezeTimeout); last = ticks.Load() {
			if ticks.Load() == last {
				debug.SetTraceback("all")
				panic(fmt.Sprintf("seed %d froze: look for a busy loop, or a mutex held across a call",
					s.seed))
			}
		}
	}()

	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() {
			for pause(ctx, time.Second) {
				ticks.Add(1)
			}
		}()

		pprof.Do(ctx, pprof.Labels("seed", strconv.FormatUint(s.seed, 10)),
			func(ctx context.Context) { w = runWorld(ctx, s) })
	})
	return w
}

// report prints the shrunk history of a failed run, and the command that replays it.
func report(t *testing.T, failed *world) {
	t.Helper()
	if *shrinking {
		invariant := failed.violation.Load().invariant
		shrink(failed.steps, shrinkTriesMax, func(steps []plannedStep) bool {
			shorter := failed.scenario
			shorter.steps = steps
			w := runInBubble(t, shorter)
			v := w.violation.Load()
			if v == nil || v.invariant != invariant {
				return false
			}
			failed = w
			return true
		})
	}
	numbers := []string{"0"}
	for _, p := range failed.steps {
		numbers = append(numbers, strconv.Itoa(p.number))
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	t.Logf("features: %v\nhistory with %d steps:\n%v\nreplay with:\n"+
		"go test ./e2e/world -run %s -count 10 -world.seeds %d -world.steps %s",
		failed.features(), len(failed.steps), failed.history, test, failed.seed,
		strings.Join(numbers[min(1, len(failed.steps)):], ","))
}

func selectSteps(t *testing.T, s scenario) scenario {
	t.Helper()
	if *stepsFlag != "" {
		keep := parseRanges(t, *stepsFlag)
		s.steps = slices.DeleteFunc(s.steps, func(p plannedStep) bool {
			return !slices.Contains(keep, p.number)
		})
	}
	return s
}

// parseRanges expands a list such as 3,20-29.
func parseRanges(t *testing.T, list string) (numbers []int) {
	t.Helper()
	for item := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(item, "-")
		if !isRange {
			to = from
		}
		first, badFirst := strconv.Atoi(from)
		last, badLast := strconv.Atoi(to)
		if badFirst != nil || badLast != nil || last < first {
			t.Fatalf("%q is not a number or a range such as 20-29", item)
		}
		for n := first; n <= last; n++ {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

func TestEveryProcedureHasAGenerator(t *testing.T) {
	missing := map[string]bool{}
	for _, p := range wire.PublicProcedures() {
		missing[p.Path] = true
	}
	for _, g := range generators() {
		delete(missing, g.name)
	}
	for path := range processProcedures {
		if !missing[path] {
			t.Errorf("%s is listed in processProcedures, but has a generator or does not exist",
				path)
		}
		delete(missing, path)
	}
	for _, path := range slices.Sorted(maps.Keys(missing)) {
		t.Errorf("%s has no generator: see the package documentation", path)
	}
}

// checkCoverage fails for generators whose requests never succeed: they test only validation.
func checkCoverage(t *testing.T, succeeded map[string]int) {
	t.Helper()
	for _, g := range generators() {
		if strings.HasPrefix(g.name, "/") && !g.rejected && succeeded[g.name] == 0 {
			t.Errorf("no call of %s succeeded: fix its generator", g.name)
		}
	}
}
