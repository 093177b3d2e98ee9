package cause

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// namedJobsMin is the part of the late jobs that one tenant must have delayed to be named. One of
// many floods may lead for a moment, which does not make it the cause of a whole period.
const namedJobsMin = 0.25

// Tally combines the diagnoses of a period into one. The zero value is empty.
type Tally struct {
	jobs     [Count]float32
	suspects suspects
}

// Add counts a diagnosis that covers the given number of late jobs.
func (t *Tally) Add(diagnosis Diagnosis, jobs int64) {
	t.jobs[diagnosis.Cause] += float32(jobs)
	t.suspects.add(diagnosis.Neighbour, float32(jobs))
}

// Diagnosis returns the one that covers the most jobs.
func (t *Tally) Diagnosis() Diagnosis {
	diagnosis := Diagnosis{Cause: Reason(slices.Index(t.jobs[:], slices.Max(t.jobs[:])))}
	if diagnosis.Cause.ByOthers() && t.suspects.weights[0] >= namedJobsMin*t.jobs[diagnosis.Cause] {
		diagnosis.Neighbour = t.suspects.names[0]
	}
	return diagnosis
}

// Forget stops suspecting a deleted tenant, so that a successor with its id is not blamed.
func (t *Tally) Forget(id cell.TenantID) {
	old := t.suspects
	t.suspects = suspects{}
	for i, name := range old.names {
		if name != id {
			t.suspects.add(name, old.weights[i])
		}
	}
}

// suspects finds the heaviest tenant with two Misra-Gries counters, the larger first. Any tenant
// with over a third of the total weight keeps a counter.
type suspects struct {
	names   [2]cell.TenantID
	weights [2]float32
}

func (s *suspects) add(name cell.TenantID, weight float32) {
	switch name {
	case "":
		return
	case s.names[0]:
		s.weights[0] += weight
	case s.names[1]:
		s.weights[1] += weight
	default:
		least := min(weight, s.weights[1])
		s.weights[0] -= least
		s.weights[1] -= least
		if weight > least {
			s.names[1], s.weights[1] = name, weight-least
		}
	}

	if s.weights[1] > s.weights[0] {
		s.names[0], s.names[1] = s.names[1], s.names[0]
		s.weights[0], s.weights[1] = s.weights[1], s.weights[0]
	}
}
