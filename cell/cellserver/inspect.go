package cellserver

import (
	"time"

	"github.com/fairlead/fairlead/cell/engine"
)

const (
	// checkInterval is how often a running cell begins to check its invariants.
	checkInterval = time.Minute
	// wholeMax is up to how many records it checks all of them at once: within a millisecond.
	// wholeBytesMax does the same for objects and links, which only count as bytes.
	wholeMax      = 300
	wholeBytesMax = 256 << 10
	// Of more it looks at inspectPiece records every inspectRest, between two entries: a twentieth of the lock's time, and 2,000,000 jobs in half a
	// minute.
	inspectPiece = 128
	inspectRest  = 2 * time.Millisecond
)

// inspector checks a running cell's invariants, piece by piece. It is a witness: it mends nothing. It is the run loop's own, because only between two entries do
// state and leader say the same.
type inspector struct {
	server *Server
	state  *engine.State // that it looks at
	walk   *engine.Inspection
	rest   *time.Ticker // nil while nothing is under way
	due    bool
}

// begin begins a check, unless one is under way.
func (i *inspector) begin() {
	if i.walk != nil {
		return
	}
	s := i.server
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.lead == nil {
		return
	}
	i.state, i.walk, i.due = s.state, s.state.Inspect(), true
	i.rest = time.NewTicker(inspectRest)
}

// next is when to call ready: never while nothing is under way.
func (i *inspector) next() <-chan time.Time {
	if i.rest == nil {
		return nil
	}
	return i.rest.C
}

// ready lets the next look go on.
func (i *inspector) ready() { i.due = true }

// look goes on for a piece, if it is time. No entry may be in flight.
func (i *inspector) look() {
	if i.walk == nil || !i.due {
		return
	}
	i.due = false
	s := i.server
	s.mu.RLock()
	over := s.state != i.state || s.lead == nil || s.stale != nil || s.lead.InFlight()
	done := false
	var err error
	if !over {
		if done = i.walk.Step(inspectPiece, s.lead.CheckJob); done {
			err = i.walk.Err()
		}
		if done && err == nil && small(s.state) {
			if err = s.state.Check(); err == nil {
				err = s.lead.Check()
			}
		}
	}
	s.mu.RUnlock()
	if err != nil {
		s.cfg.Logger.Error("cell invariant violated; please report this line", "error", err)
	}
	if over || done {
		i.end()
	}
}

// small reports whether a state is checked at once. Keys count, too: they outlive their jobs.
func small(s *engine.State) bool {
	_, bytes := s.Live()
	records := int64(s.JobCount()+s.TenantCount()+s.OrganizationCount()) + s.Keys()
	return records <= wholeMax && bytes <= wholeBytesMax
}

// end gives up what is under way.
func (i *inspector) end() {
	if i.walk == nil {
		return
	}
	i.server.mu.RLock()
	i.walk.Close()
	i.server.mu.RUnlock()
	i.rest.Stop()
	i.walk, i.state, i.rest = nil, nil, nil
}
