package sim

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestFloorOnGeneratedScenes asserts the manual's worst-case guarantee beside tenants that hang.
// -scenes.count runs more seeds.
func TestFloorOnGeneratedScenes(t *testing.T) {
	for _, mix := range hangMixes {
		for i := range cmp.Or(*sceneCount, uint64(testenv.Seeds(1, 4, 10))) {
			t.Run(fmt.Sprint(mix, "/", *sceneFirst+i), func(t *testing.T) {
				s := generateScene(mix, *sceneFirst+i)
				s.checkFloor(t, s.play(t, s.jobs, s.policy(t, sched.IsolationBalanced, 25)))
			})
		}
	}
}

// The kinds of event, in their order within an instant.
const (
	eventEnd = iota
	eventArrival
	eventStart
)

type sceneEvent struct {
	at     time.Duration
	kind   int
	record *Record
}

func eventsOf(records []Record) []sceneEvent {
	var events []sceneEvent
	for i := range records {
		r := &records[i]
		events = append(events, sceneEvent{r.Job.Arrival, eventArrival, r})
		if r.State != StateWaiting {
			events = append(events, sceneEvent{r.Start, eventStart, r})
			events = append(events, sceneEvent{r.Start + r.Job.Service, eventEnd, r})
		}
	}
	slices.SortStableFunc(events, func(a, b sceneEvent) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.kind, b.kind))
	})
	return events
}

// floorLedger follows a scene's events, without any state of the scheduler.
type floorLedger struct {
	*scene

	jobs, held map[*Traits]int
	floods     []*Traits
	// load has the jobs that started while their tenants were far from large.
	load    headroom.Load
	counted map[*Record]bool
	began   time.Duration // the first start
}

func (l *floorLedger) settings() headroom.Settings {
	return headroom.Settings{KeepFor: policy.Default().Sched.KeepFor}
}

func (l *floorLedger) apply(e sceneEvent) {
	tenant := e.record.Job.Traits
	switch e.kind {
	case eventArrival:
		l.jobs[tenant]++
		if tenant.Cohort == cohortFlood && !slices.Contains(l.floods, tenant) {
			l.floods = append(l.floods, tenant)
		}
	case eventStart:
		l.held[tenant]++
		l.began = min(l.began, e.at)
		l.counted[e.record] = tenant.Cohort == cohortSmall && l.jobs[tenant] <= max(2, l.Slots/16) &&
			e.record.Wait() == 0
	case eventEnd:
		l.jobs[tenant]--
		l.held[tenant]--
		if l.counted[e.record] {
			l.load.Finish(epoch.Add(e.at), l.settings(), 1, e.record.Job.Service)
		}
		delete(l.counted, e.record)
	}
}

func (l *floorLedger) large(tenant *Traits) bool {
	return l.jobs[tenant] >= 2*l.Slots || 2*(l.held[tenant]-1) >= l.Slots
}

// floor returns the least floor that the guarantee allows. Rounding and the jobs of the same
// instant may cost a slot.
func (l *floorLedger) floor(at time.Duration) int {
	if l.Election && at >= seconds(l.From) {
		return 1 // a new leader has only a sample of the load
	}

	slots := l.Slots
	if l.WorkerKinds {
		slots = l.workers()[0].Slots
	}
	load := l.load.Slots(epoch.Add(at), epoch.Add(l.began), l.settings())
	return max(1, min(slots/2-l.Reserved, int(load+math.Sqrt(load))-1))
}

// checkFloor verifies that no large tenant starts a job in the floor, except for its first.
func (s *scene) checkFloor(t *testing.T, records []Record) {
	t.Helper()
	l := floorLedger{
		scene: s, jobs: map[*Traits]int{}, held: map[*Traits]int{}, counted: map[*Record]bool{},
		began: math.MaxInt64,
	}

	checked, shared := 0, !s.Budget // a budget holds nothing until a second tenant has used it
	for _, e := range eventsOf(records) {
		l.apply(e)
		tenant := e.record.Job.Traits
		shared = shared || e.kind == eventEnd && tenant.Cohort == cohortSmall
		if e.kind != eventStart || tenant.Cohort != cohortFlood || l.held[tenant] == 1 ||
			!l.large(tenant) || !shared {
			continue
		}

		checked++
		left := s.Slots
		for _, flood := range l.floods {
			if l.large(flood) {
				left -= l.held[flood]
			}
		}
		if floor := l.floor(e.at); left < floor {
			t.Fatalf("at %v, large tenants leave %d slots, want at least %d, in %+v",
				e.at, left, floor, s.shape)
		}
	}
	t.Logf("checked %d starts", checked)
}
