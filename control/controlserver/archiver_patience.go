package controlserver

import (
	"context"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell/history/copies"
	"github.com/fairlead/fairlead/cell/lib/sleep"
)

// leaderListingTimeout replaces ledgerTimeout for a cell's leader that keeps registering. It is
// below a command's default timeout, so that a disk that hangs fails no command.
const leaderListingTimeout = 25 * time.Second

// listHoursOf asks one agent for its records. A cell's leader first saves the open hour, which has
// a row for each active tenant. Only the leader has the last seconds, so it is given more time.
func (s *Server) listHoursOf(
	ctx context.Context, h hourHolder, upToNow bool,
) (copies.Listing, error) {
	patient := func() bool { return upToNow && s.isLiveLeader(h) }
	timeout := ledgerTimeout
	if patient() {
		timeout = leaderListingTimeout
	}

	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	watching.Go(func() {
		for timeout > ledgerTimeout && sleep.For(ctx, ledgerTimeout) == nil {
			if !patient() {
				cancel()
			}
		}
	})
	return h.ListHours(ctx, upToNow)
}

func (s *Server) isLiveLeader(h hourHolder) bool {
	if s.cfg.LocalHours != nil {
		return true
	}
	lead := s.leadership.Load()
	if lead == nil || h.cell == "" {
		return false
	}

	leader, known := lead.leaderOf(h.cell)
	return known && leader.name == h.agent &&
		!s.topology.isSilent(lead.observed(), h.agent, s.instant())
}
