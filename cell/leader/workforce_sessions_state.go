package leader

import (
	"cmp"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
)

// session is the leader's record of a worker process. A session that is known only from adopted
// leases gets no jobs until it polls.
type session struct {
	sessionTrials
	sessionStreaks
	vitals
	sharedSession

	id         SessionID
	worker     string
	operations []cell.Operation
	group      cell.WorkerGroup
	offer      sched.OfferID
	offered    bool
	polled     bool // slots was reported by the worker
	floating   bool
	leaving    bool // the worker asks for no more jobs here
	classes    [2]bool
	slots      int64
	prefetch   int64
	duration   time.Duration
	leases     []*lease // all leases that the worker has, including prefetched and revoked ones
	waiting    []*lease // prefetched leases, oldest first
	revoked    int      // number of revoked leases in held
	poll       *Call    // the open poll, if any
	pollSeq    int64
	reportSeq  int64
	seen       cell.Instant
	pulse      pulse
	exit       string // why its process is dead, if a supervisor has said so
	// slots and prefetch are less than the worker offers while it has hung handlers.
	offeredSlots, offeredPrefetch int64
	hung                          []hungHandler
	lingering                     int64 // number of lingering leases in held
	overstaying                   int64 // number of overstaying leases in held
	// honorsLimit is set once the worker has said that it obeys [Leased.TenantSlotsMax].
	honorsLimit bool
	// confirmsStarts is set if its last poll said that it obeys [Leased.ConfirmStart].
	confirmsStarts bool
	// stoppedAsking and absent are explained in workforce_sessions_absence.go.
	stoppedAsking bool
	absent        int64
}

func (s *session) private() bool { return s.id.Tenant != "" }

// running returns how many jobs the session's worker runs.
func (s *session) running() int64 { return int64(len(s.leases) - len(s.waiting)) }

// start moves prefetched leases into the worker's free slots.
func (s *session) start(now cell.Instant) {
	for len(s.waiting) > 0 && s.running() < s.slots {
		s.waiting[0].takeSlot(now)
		s.waiting[0], s.waiting = nil, s.waiting[1:]
	}
}

// gone reports whether the worker seems to have exited: it has no leases and has stopped polling.
func (s *session) gone(now cell.Instant) bool {
	return s.idle() && now.Sub(s.seen) > goneAfter
}

// idle reports whether the worker has no leases and asks for none, here or at a gateway.
func (s *session) idle() bool { return s.poll == nil && len(s.leases) == 0 && s.listed == 0 }

// freeLeases returns how many more leases the session may hold. beyond includes its prefetch.
func (s *session) freeLeases(beyond bool) int64 {
	room := s.slots - int64(len(s.leases))
	if beyond {
		room += s.prefetch
	}
	return room
}

// goneAfter is the time within which a healthy idle worker polls again.
const goneAfter = 2 * time.Second

// slotsHere returns the session's slots, less those that run jobs of lanes that have left the cell.
func (s *session) slotsHere() int64 {
	slots := s.slots
	for _, le := range s.leases {
		if le.parted() {
			slots--
		}
	}
	return max(0, slots)
}

func (a SessionID) compare(b SessionID) int {
	return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
}
