package controlserver

import (
	"errors"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
)

// withWipeTime adds the time of the wipe to an error that a completed migration caused. The state
// cannot do that, because the delay is a setting of this agent.
func (s *Server) withWipeTime(err error) error {
	exists, ok := errors.AsType[*state.MigrationExistsError](err)
	if !ok {
		return err
	}

	m, ok := s.machine.View().Migration(exists.ID)
	if !ok || m.State != migrate.Draining {
		return err
	}
	return preconditionf(reasonMoving, "tenant", "%s", s.awaitWipeText(&m.Record))
}

// awaitWipeText says until when a completed migration blocks its tenant's next one.
func (s *Server) awaitWipeText(r *migrate.Record) string {
	text := fmt.Sprintf("tenant %s has moved to %s, but migration %s has not yet removed its copy "+
		"from %s: ", r.Tenant, r.Target, r.ID, r.Source)

	wipeAt := r.WipeAt(s.cfg.Migrate.WithDefaults())
	left := wipeAt.Sub(s.instant())
	if left <= 0 {
		return text + "the removal is due; follow it with " +
			display.Command("migrate status", display.Flag("tenant", r.Tenant))
	}
	return text + fmt.Sprintf("try again after the removal, which starts in %s, at %s "+
		"(agent.wipe-delay after the completion)",
		display.Duration(left), wipeAt.Time().UTC().Format(time.RFC3339))
}
