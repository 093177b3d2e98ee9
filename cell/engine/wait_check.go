package engine

import (
	"iter"
	"math"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// This file has the checks of a new wait. Only the leader calls them, so their limits are not part
// of the log's format.

// CheckWait returns a *cell.FieldError if a running job may not begin a wait.
func (s *State) CheckWait(j *Job, w *Wait) error {
	count := max(1, len(w.For))
	for _, old := range j.Waits() {
		if old.Name != w.Name {
			count += max(1, len(old.For))
		}
	}
	if count > WaitsMax {
		return cell.Invalidf("wait", "continue the work in a new job",
			"is the job's wait number %d, but the limit is %d (waits_max)", count, WaitsMax)
	}

	for _, d := range w.For {
		if err := s.checkAwaited(j, d); err != nil {
			return err
		}
	}

	for d := range s.Awaiting(j) {
		if slices.Contains(w.For, d) {
			return waitCycleError(d)
		}
	}
	return nil
}

func (s *State) checkAwaited(j *Job, d Dependency) error {
	if d.Batch != "" {
		b, err := j.Lane.batchFor(d.Batch)
		switch {
		case err != nil:
			return cell.Invalidf("wait.batch_ids", "name a job batch of the job's own class",
				"names %v, which the class %v does not have", d, j.Lane.ID.Class)
		case b.Closed == 0 && !j.ownsBatch(b.ID):
			return cell.Invalidf("wait.batch_ids", "close it first", "names %v, which is open", d)
		default:
			return nil
		}
	}

	// The search of Awaiting may not reach the end of a long sequence.
	switch other, sequence := s.Job(d.Job), j.Ordering().Sequence; {
	case other == nil || other.Lane != j.Lane:
		return cell.Invalidf("wait.job_ids", "name a retained job of the same tenant and class",
			"names %v, which the class %v does not have", d, j.Lane.ID.Class)
	case sequence != "" && other.Ordering().Sequence == sequence && !other.State.Ended():
		return waitCycleError(d)
	default:
		return nil
	}
}

func waitCycleError(d Dependency) error {
	return cell.Invalidf("wait", "remove the dependency, or the common sequence or batch",
		"names %v, which cannot finish before this job does", d)
}

// awaitingSearchMax limits the jobs that one search visits, because it holds the cell's lock.
const awaitingSearchMax = 512

// Awaiting yields the jobs and batches that cannot finish before an unfinished job does, beginning
// with that job. The nearest come first, and it may miss those far away in a large graph.
func (s *State) Awaiting(from *Job) iter.Seq[Dependency] {
	return func(yield func(Dependency) bool) {
		queue, seen := []*Job{from}, map[uint64]bool{from.Seq: true}
		add := func(j *Job) (more bool) {
			if j != nil && !seen[j.Seq] && len(queue) < awaitingSearchMax {
				queue, seen[j.Seq] = append(queue, j), true
			}
			return len(queue) < awaitingSearchMax
		}

		batches := map[string]bool{"": true}
		for i := 0; i < len(queue); i++ {
			j := queue[i]
			own := []Dependency{{Job: j.ID}}
			if links := j.Spec.Links; links != nil && !batches[links.Batch] {
				own, batches[links.Batch] = append(own, Dependency{Batch: links.Batch}), true
			}

			for _, d := range own {
				if !yield(d) {
					return
				}
				for _, seq := range j.Lane.waits[d].parked {
					if !add(j.Lane.numbered(seq)) {
						break
					}
				}
			}

			if len(queue) < awaitingSearchMax {
				j.Waiters(math.MaxUint64, add)
				add(j.Successor())
			}
		}
	}
}
