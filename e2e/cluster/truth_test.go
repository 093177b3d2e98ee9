package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// These tests combine events on a [stage], and follow them for ten minutes after their repair. Their
// assertions are those of the [checker].

var (
	truthSeeds = flag.Uint64("truth.seeds", testenv.Seeds[uint64](1, 1, 2),
		"the `number` of generated pairs of events")
	truthSeed = flag.Uint64("truth.seed", 1, "the `seed` of the first pair")
)

// fleetWorkers share the stage's slots, so that one of them can fail.
const fleetWorkers = 3

// truthScene is a series of events, each of which returns once it has been repaired.
type truthScene struct {
	night  bool // no invoices are submitted
	events []func(*stage)
	says   string // a pattern that the conditions must match at some time
}

// Each event has time to be forgotten before the next. The freeze comes when the backlog is
// draining, and the move goes to a cell that has not heard from the workers for minutes.
func TestScreensAreTrueDuringAnImport(t *testing.T) {
	scene := truthScene{
		night: true, says: "(?s)jobs of hooli are late.*slots, down from.*jobs of hooli are late",
		events: []func(*stage){
			beginImport, pass(30 * time.Second),
			crashWorker(0), pass(200 * time.Second),
			freezeWorker, pass(110 * time.Second),
			moveHooli,
		},
	}
	simulated.Run(t, scene.play)
}

// Both cells know the running jobs for a while after the cutover.
func TestScreensAreTrueWhileLongJobsMove(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		needChecker(t)
		s, _ := day{deploy: nobodyIsAwake}.start(t)
		for range 200 {
			s.submit("hooli", func(in *invoice) { in.Operation, in.takes = "report", 25*time.Second })
		}

		harness.Pause(t, 30*time.Second)
		moveHooli(s)
		harness.Pause(t, 20*time.Second)
		s.checker.wantSaid("jobs of hooli are late")
	})
}

func TestScreensAreTrueInGeneratedScenes(t *testing.T) {
	t.Parallel()
	events := map[string]func(*stage){
		"crash": crashWorker(0), "long crash": crashWorker(2 * time.Minute), "freeze": freezeWorker,
		"outage": stopAllWorkers, "deploy": deployWorkers, "move": moveHooli, "shortage": scaleDown,
		"broken worker": breakWorker,
		"slowdown":      badRelease(func(in *invoice) { in.takes = 10 * invoiceTakes }),
		"failures": badRelease(func(in *invoice) {
			in.failures, in.Retry = always, &pb.RetryPolicy{AttemptsMax: 1}
		}),
	}
	names := slices.Sorted(maps.Keys(events))

	for seed := *truthSeed; seed < *truthSeed+*truthSeeds; seed++ {
		// Each event is the first one in turn, and about half of the pairs happen during an import.
		random := rand.New(rand.NewPCG(seed, 0))
		first := int(seed) % len(names)
		second := (first + 1 + random.IntN(len(names)-1)) % len(names)
		name := fmt.Sprintf("%d %s and %s", seed, names[first], names[second])

		var scene truthScene
		if random.IntN(2) == 0 {
			name += " during an import"
			scene.events = append(scene.events, beginImport)
		}
		for _, i := range []int{first, second} {
			gap := time.Duration(random.Int64N(int64(time.Minute)))
			scene.events = append(scene.events, pass(gap), events[names[i]])
		}
		t.Run(name, func(t *testing.T) { simulated.Run(t, scene.play) })
	}
}

func needChecker(t *testing.T) {
	t.Helper()
	if !harness.Simulated(t) {
		t.Skip("the checker needs simulated time")
	}
}

func (scene truthScene) play(t *testing.T) {
	needChecker(t)

	d := day{begin: func(s *stage) {
		s.stopWorker()
		s.growFleet(fleetWorkers)
	}}
	if scene.night {
		d.deploy = nobodyIsAwake
	}
	s, overview := d.start(t)
	harness.Pause(t, 30*time.Second)

	for _, event := range scene.events {
		event(s)
	}
	harness.Pause(t, *truthFollow)

	s.checker.wantSaid(scene.says)
	s.checkReports()
	if !isGreen(overview()) {
		t.Errorf("the summary is not green %v after the repair:\n%s", *truthFollow, s.run("top"))
	}
}

func (s *stage) growFleet(workers int) {
	for range workers {
		s.addWorker(stageSlots/fleetWorkers, "invoice", "report")
	}
}

func pass(d time.Duration) func(*stage) { return func(s *stage) { harness.Pause(s.t, d) } }

// beginImport gives the whole fleet about seven minutes of work.
func beginImport(s *stage) {
	for i := range 1000 {
		s.running.Go(func() {
			s.submit("hooli", func(in *invoice) {
				in.Operation, in.imported = "report", true
				in.takes = 8*time.Second + time.Duration(i%41)*100*time.Millisecond
			})
		})
		if i%50 == 0 {
			harness.Pause(s.t, 50*time.Millisecond)
		}
	}
}

func crashWorker(replacedAfter time.Duration) func(*stage) {
	return func(s *stage) {
		s.record.workersIn(serving)[0].kill()
		harness.Pause(s.t, replacedAfter)
		s.growFleet(1)
	}
}

func freezeWorker(s *stage) { s.record.workersIn(serving)[0].freeze(20 * time.Second) }

func deployWorkers(s *stage) {
	for _, w := range s.record.workersIn(serving) {
		w.stop()
		s.growFleet(1)
		harness.Pause(s.t, 15*time.Second)
	}
}

func stopAllWorkers(s *stage) {
	for _, w := range s.record.workersIn(serving) {
		w.stop()
	}
	harness.Pause(s.t, 75*time.Second)
	s.growFleet(fleetWorkers)
}

// scaleDown leaves half of the slots that the invoices need for a while.
func scaleDown(s *stage) {
	for _, w := range s.record.workersIn(serving) {
		w.stop()
	}
	stop := s.addWorker(4, "invoice", "report")
	harness.Pause(s.t, 2*time.Minute)
	stop()
	s.growFleet(fleetWorkers)
}

// breakWorker replaces a worker with one that fails every job for a minute.
func breakWorker(s *stage) {
	repaired := time.Now().Add(time.Minute)
	handle := func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		if time.Now().After(repaired) {
			return s.handle(ctx, task)
		}
		s.record.note(workerBroken, true)
		s.record.note("failing "+task.Operation, true)
		return client.Payload{}, errors.New("the disk is full")
	}

	s.record.workersIn(serving)[0].stop()
	s.record.startWorker(worker.Config{Slots: stageSlots / fleetWorkers}, handle, "invoice", "report")
	harness.Pause(s.t, time.Until(repaired))
}

// badRelease changes the invoices for a while.
func badRelease(change func(*invoice)) func(*stage) {
	return func(s *stage) {
		s.locked(func() { s.deploy = change })
		harness.Pause(s.t, 75*time.Second)
		s.locked(func() { s.deploy = nil })
	}
}

func moveHooli(s *stage) {
	s.record.place("hooli", stageCells...)
	s.run("tenant update hooli --anywhere; migrate start hooli --to-cell cell-b --wait")
	s.record.place("hooli", "cell-b")
}
