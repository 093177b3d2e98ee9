package scheduleservice

import (
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cell/schedule"
)

const (
	// pacedLanesMax limits the lanes whose plan schedules are written concurrently while paced.
	pacedLanesMax = 32
	// Paced work is followed by a pause of pacedPauseFactor times its duration. The limit keeps a
	// slow disk from multiplying a plan's delay.
	pacedPauseFactor = 4
	pacedPauseMax    = 20 * time.Millisecond
	// pacedLatenessMax ends pacing well before a fire time could count as missed.
	pacedLatenessMax = schedule.Grace / 2
	// pacerMemory is how long a submission or a late firing affects the pace.
	pacerMemory = 2 * time.Second
)

// planPacer slows the work on plans' schedules while callers submit jobs. A plan has work for all
// its tenants at once, which would keep the log and every CPU core busy for seconds. The zero value
// is ready to use, and is safe for concurrent use.
type planPacer struct {
	late atomic.Pointer[time.Time] // when a firing last exceeded pacedLatenessMax
}

// observe records how late a plan's schedule fires.
func (p *planPacer) observe(now time.Time, lateness time.Duration) {
	if lateness > pacedLatenessMax {
		p.late.Store(&now)
	}
}

// paced reports whether to slow down, given the time since the cell's last submission.
func (p *planPacer) paced(now time.Time, sinceSubmission time.Duration) bool {
	late := p.late.Load()
	return sinceSubmission < pacerMemory && (late == nil || now.Sub(*late) >= pacerMemory)
}

func (s *Service) plansPaced() bool {
	return s.planPacer.paced(time.Now(), s.replica.SinceSubmission())
}

// planLanesMax returns the current limit on concurrent work for plans, given the usual one.
func (s *Service) planLanesMax(usual int) int {
	if s.plansPaced() {
		return pacedLanesMax
	}
	return usual
}

// pauseAfterPlanWork waits out the pause, if any, for work that has just ended.
func (s *Service) pauseAfterPlanWork(began time.Time) {
	if s.plansPaced() {
		<-time.After(min(pacedPauseFactor*time.Since(began), pacedPauseMax))
	}
}
