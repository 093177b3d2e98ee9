package statusservice

import (
	"context"
	"errors"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
)

// errMeasuresOff is returned when the cell does not collect statistics.
var errMeasuresOff = errors.New(
	"this cell does not collect statistics: set limits.measures to true on its agents and " +
		"restart them")

const (
	reasonMeasuresOff = "MEASURES_OFF"

	// The pause after a round is roundRest times its duration, within these limits.
	roundRest                  = 50
	roundRestMin, roundRestMax = time.Second, 10 * time.Second
)

// withMeasures calls use with the leader's statistics, under the cell's lock.
func (s *Service) withMeasures(use func(replica.View, *measure.Cell)) error {
	return replica.Query(s.replica, onMeasures(use))
}

// onMeasures returns a query that calls use, or fails if this replica has no statistics.
func onMeasures(use func(replica.View, *measure.Cell)) func(replica.View) error {
	return func(v replica.View) error {
		switch {
		case !v.Current():
			return replica.ErrNotLeading
		case v.Measures() == nil:
			return errMeasuresOff
		}
		use(v, v.Measures())
		return nil
	}
}

// stepMeasures calls step under the cell's lock until it returns false. It returns ErrNotLeading if
// m is no longer the leader's.
func (s *Service) stepMeasures(ctx context.Context, m *measure.Cell, step func() bool) error {
	return s.replica.Scan(ctx, func(v replica.View) (bool, error) {
		if v.Measures() != m {
			return false, replica.ErrNotLeading
		}
		return step(), nil
	})
}

// sampleMeasures runs sampling rounds until ctx is done.
func (s *Service) sampleMeasures(ctx context.Context) {
	least := min(roundRestMin, s.cfg.Leader.Measure.Period/4)
	for rest := least; !s.cfg.Leader.Measure.Off; {
		select {
		case <-time.After(rest):
		case <-ctx.Done():
			return
		}
		began := time.Now()
		_ = s.measureRound(ctx) // it only fails when the leader has changed
		rest = min(max(least, roundRest*time.Since(began)), roundRestMax, s.cfg.Leader.Measure.Period/4)
	}
}

func (s *Service) measureRound(ctx context.Context) error {
	var of *measure.Cell
	var round *measure.Round
	if err := s.withMeasures(func(v replica.View, m *measure.Cell) {
		s.inheritBacklogs(m)
		of, round = m, m.BeginRound()
		round.SetHeld(heldSlots(v.Leader))
		s.roster.observe(s.replica.Now(), v.Leader)
	}); err != nil {
		return err
	}

	round.Prepare()
	if err := s.stepMeasures(ctx, of, round.Collect); err != nil {
		return err
	}

	round.Decide()
	s.recordLateness(of, round)
	return s.stepMeasures(ctx, of, round.Apply)
}

// heldSlots returns the slots that are held back from backlogs or from the other class.
func heldSlots(l *leader.Leader) (slots int64) {
	for _, h := range l.Query().Headroom() {
		slots += h.Total()
	}
	for _, class := range cell.Classes() {
		slots += l.Query().Use(class).HeldBack
	}
	return slots
}
