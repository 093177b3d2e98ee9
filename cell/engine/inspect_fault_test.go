package engine

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// TestInspectionFindsCorruption corrupts a state in each way that a running cell's self-check must
// detect, both before the check and between its steps.
func TestInspectionFindsCorruption(t *testing.T) {
	t.Parallel()
	cases := map[string]func(s *State, j, ended *Job){
		"the cell's live jobs": func(s *State, _, _ *Job) { s.totals.liveJobs++ },
		"the cell's bytes":     func(s *State, _, _ *Job) { s.totals.finishedBytes++ },
		"the cell's states":    func(s *State, _, _ *Job) { s.totals.counts[Ready]-- },
		"a lane's live jobs":   func(_ *State, j, _ *Job) { j.Lane.liveJobs++ },
		"a lane's states":      func(_ *State, j, _ *Job) { j.Lane.counts[Leased]++ },
		"a job missing from the index": func(s *State, j, _ *Job) {
			s.store.byID.Remove(tagOf(s.store.seed, j.ID), j.position)
		},
		"a write to the shared part of idle lanes": func(_ *State, j, _ *Job) {
			j.Lane.other().Change++
		},
		"a job's state": func(_ *State, j, _ *Job) { j.State = Delayed },
		"a missing idempotency key": func(_ *State, j, _ *Job) {
			j.Lane.keys.index = container.Index[keyRef]{}
		},
		"a timer out of place": func(_ *State, _, ended *Job) {
			a, b := ended.Lane.timers.At(0), ended.Lane.timers.At(1)
			*a, *b = *b, *a
		},
		"ended jobs out of order": func(_ *State, _, ended *Job) { ended.newer = nil },
		"a lane missing from the timer heap": func(s *State, j, _ *Job) {
			s.agenda.timers[j.Lane.timed].timed = 99
		},
	}
	for name, breakIt := range cases {
		for _, before := range []int{0, 3} {
			s, err := New(DefaultLimits().WithCurrentRules())
			if err != nil {
				t.Fatal(err)
			}
			facts := []Fact{
				&PolicyFact{
					Policy: tenancy.TenantPolicy{Tenant: "acme", Weight: cell.WeightDefault},
				},
			}
			for i := range byte(10) {
				facts = append(facts, &SubmitFact{
					ID: cell.JobID{i + 1}, Tenant: "acme", Class: cell.ClassInteractive,
					Spec: Spec{
						Operation: "op", Key: string('a' + rune(i)),
						Retention: time.Duration(i+1) * time.Hour,
					},
				})
			}
			for i := range byte(4) {
				facts = append(facts, &CancelFact{ID: cell.JobID{i + 5}, Tenant: "acme"})
			}
			s.Apply(1, &Entry{Time: 1, Facts: facts})
			look := func(*Job) error { return nil }
			whole := s.Inspect()
			whole.Step(1000, look)
			if err := whole.Err(); err != nil {
				t.Fatalf("%s: before it: %v", name, err)
			}
			n := s.Inspect()
			n.Step(before, look)
			breakIt(s, s.Job(cell.JobID{9}), s.Job(cell.JobID{6}))
			n.Step(1000, look)
			if n.Err() == nil {
				t.Errorf("%s, after %d steps: not found", name, before)
			}
			if s.Check() == nil {
				t.Errorf("%s: not found by Check", name)
			}
		}
	}
}
