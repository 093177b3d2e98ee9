package migrate

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Hundreds of migrations can rest in their rollback windows at once. One whose tenant has been idle
// for quietAfter polls its cells quietFactor times less often.
const (
	quietAfter  = 10 * time.Second
	quietFactor = 5
)

// PollEvery returns the interval at which a driver polls the cells, given the time of the last
// change to the record or to the tenant's data. The usual interval returns ahead of a deadline, so
// that no copy is given up on an old observation.
func PollEvery(r *Record, changed, now cell.Instant, cfg Config) time.Duration {
	slow := quietFactor * cfg.LookEvery
	soon := now.Add(2 * slow)

	var resting bool
	switch kind := r.HoldKind(); {
	case r.Lost != "" || now.Sub(changed) < quietAfter:
	case kind != HoldNone:
		resting = !kind.transient() && kind != HoldGate // those holds end on an observation
	case r.State == CutOver:
		resting = soon < r.Entered.Add(r.Options.RollbackWindow)
	case r.State == Draining:
		resting = soon < r.Entered.Add(r.Options.WipeDelay(cfg.WipeDelay))
	}

	if resting {
		return slow
	}
	return cfg.LookEvery
}
