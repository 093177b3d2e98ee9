package leader

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// batchClockSkew is how much older than its batch a job's id may be, because another server's clock
// may have generated the id.
const batchClockSkew = time.Minute

// checkBatchDuplicate returns a *KeyConflictError if the job that a submission repeats is not in
// the batch that now has the submission's batch id. That batch would succeed without the work.
func (ad *admission) checkBatchDuplicate(lane cell.Lane, links *engine.Links, id cell.JobID) error {
	if links == nil || links.Batch == "" {
		return nil
	}

	b, ok := ad.core.state.Lane(lane).Batch(links.Batch)
	if !ok {
		return nil
	}

	var earlier bool
	if j := ad.core.state.Job(id); j != nil {
		earlier = j.InBatch(b.ID) && j.Spec.Links.Newest < b.Created
	} else {
		// A forgotten job has finished, so its batch has counted it. Beyond that, only the time in
		// its id is known. Entries are ahead of the clock after the clock was set back.
		skew := batchClockSkew + max(0, ad.core.draft.entry.Time.Sub(ad.core.draft.now))
		earlier = b.Live() == b.Jobs || b.Created.Sub(id.Created()) > skew
	}

	if earlier {
		return &KeyConflictError{JobID: id, Problem: fmt.Sprintf("a job of an earlier batch with "+
			"the id %q: use a new idempotency key, for example one with the date in it", b.ID)}
	}
	return nil
}

// checkChildSequence rejects a child that would wait in its sequence behind a job that waits for
// the child's batch. Any other new job follows only jobs that cannot be waiting for it.
func (ad *admission) checkChildSequence(lane *engine.Lane, links *engine.Links) error {
	if id, ok := engine.ParentOfBatch(links.Batch); ok && links.Sequence != "" {
		parent := ad.core.state.JobOf(lane.ID.Tenant, id)
		if parent != nil && parent.Ordering().Sequence == links.Sequence {
			return cell.Invalidf("job.sequence", "give the job another sequence or none",
				"is %q, where the job would wait behind its parent %v", links.Sequence, id)
		}
	}

	if links.Parent == nil {
		return nil
	}
	j := ad.core.state.WouldDeadlock(lane, cell.JobID{}, links)
	if j == nil {
		return nil
	}
	return cell.Invalidf("job.sequence",
		"give the job another sequence or none, or the batch could never finish",
		"is %q, where the job would wait behind %v, which waits for the "+
			"batch %q", links.Sequence, j.ID, links.Batch)
}

// checkRetriedSequence rejects a retry that would put a job behind one that waits for it, or beside
// the jobs of its sequence in the other class.
func (ad *admission) checkRetriedSequence(j *engine.Job) error {
	links := j.Spec.Links
	if links == nil {
		return nil
	}

	if head := ad.headInOtherClass(j.Lane.ID, links); head != nil {
		return &ConditionError{
			JobID: j.ID,
			Problem: fmt.Sprintf("the sequence %q now has jobs of the other class, such as %v",
				links.Sequence, head.ID),
			Remedy: "retry it after they have finished",
		}
	}

	waiter := ad.core.state.WouldDeadlock(j.Lane, j.ID, links)
	if waiter == nil {
		return nil
	}

	return &ConditionError{
		JobID: j.ID,
		Problem: fmt.Sprintf("it would be behind %v in the sequence %q, and that job waits for it",
			waiter.ID, links.Sequence),
		Remedy: "retry it after that job has finished, or cancel that job first",
	}
}
