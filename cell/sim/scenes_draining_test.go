package sim

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell/sched"
)

// The rest of a long import is excused and no longer counts as a flood. The small tenants of its
// organization must still get the slots that are held beside another organization's flood.
func TestDrainingFloodDoesNotDelayItsOrganization(t *testing.T) {
	for _, s := range []*scene{drainingScene(3), drainingScene(5), generateScene(mixVaried, 2172)} {
		t.Run(s.Name, func(t *testing.T) {
			records := s.play(t, s.jobs, s.policy(t, sched.IsolationBalanced, 25))

			late, waits := 0, s.waits(records, cohortSmall)
			for _, wait := range waits {
				if wait > s.Run/10 {
					late++
				}
			}
			if len(waits) == 0 || 50*late > len(waits) {
				t.Errorf("%d of %d small jobs are late, want at most 2%%", late, len(waits))
			}
		})
	}
}

// drainingScene puts small tenants and an import into one organization, and a flood into another.
func drainingScene(burst int) *scene {
	const slots = 32
	s := newScene(1)
	s.shape = shape{
		Name: fmt.Sprint("bursts of ", burst), Slots: slots, Tenants: 50, Load: 0.03, Burst: burst,
		Run: 60, FloodRun: 60, Tail: "narrow", Floods: 1, SameClass: true, From: 3000, To: 15000,
	}
	s.Organizations, s.WorkerKinds = 2, true

	s.addSmall()
	submit := func(at float64) {
		s.add(cohortFlood, "import", s.floodOperation(), at, s.runTime(s.FloodRun))
	}
	for range 8 * slots {
		submit(s.From)
	}
	for at := s.From; at < s.To; at += s.FloodRun / 10 {
		submit(at) // work for ten slots, so the backlog shrinks slowly
	}
	s.addOthers()

	for _, tenant := range s.traits {
		tenant.Organization = "org0"
	}
	s.traits["flood0"].Organization = "org1"
	return s
}
