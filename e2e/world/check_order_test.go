package world

import (
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/ordering"
)

// addOrdering may give a job a sequence or a unique key.
func (s *step) addOrdering(j *pb.JobSpec) {
	// A retry can put a dependency behind its dependent, and an operation without a worker blocks
	// its sequence. Both need an operator to cancel a job.
	if s.sometimes(sequences, 40) && j.GetAfter() == nil &&
		j.GetOperation() != misspelledOperation {
		j.Sequence = pick(s, "ledger", "ledger", "audit")
	}
	if s.sometimes(sequences, 20) && j.GetAfter() == nil && j.GetBatchId() == "" &&
		j.GetCallback() == nil {
		j.UniqueKey, j.UniquePolicy = "reindex", pb.UniquePolicy(s.IntN(3))
		if j.GetUniquePolicy() == pb.UniquePolicy_UNIQUE_POLICY_REPLACE && j.GetDelay() != nil {
			j.DelayMax = durationpb.New(2 * j.GetDelay().AsDuration())
		}
	}
}

// checkOrder follows the sequences in the order of the logs' facts, in whichever cell. It uses none
// of the state's own places or indexes.
func (m *model) checkOrder(in cell.ID, s *engine.State, f engine.Fact, known *job, j *engine.Job) {
	l, o := &known.tenant.lanes[known.lane.Class.Index()], j.Ordering()
	// The model learns of a job that a timer or a replacement ended only after the entry.
	waits := func(other *job) bool {
		now := s.Job(other.id)
		return other != known && now != nil && !now.State.Ended()
	}
	m.checkVersions(in, s, f, known, j)
	switch f.(type) {
	case *engine.SubmitFact, *engine.RetryFact:
		if o.Sequence != "" || o.Unique != "" {
			known.sequence = o.Sequence
			l.ordered = append(slices.DeleteFunc(l.ordered, func(x *job) bool { return !waits(x) }),
				known)
		}
		for _, other := range l.ordered {
			now := s.Job(other.id)
			if o.Unique != "" && j.Attempt == 0 && waits(other) && now.Attempt == 0 &&
				now.Ordering().Unique == o.Unique && other.operation == known.operation {
				m.fail("one job waits under a unique key", "%s has %v and %v", in, other.id, j.ID)
			}
		}
	case *engine.GrantFact:
		for _, earlier := range l.ordered[:max(0, slices.Index(l.ordered, known))] {
			if o.Sequence != "" && earlier.sequence == o.Sequence && waits(earlier) {
				m.fail("a sequence runs in order", "%s granted %v before %v had finished",
					in, j.ID, earlier.id)
			}
		}
	}
}

// checkVersions checks that no job starts after a later one has replaced it under its unique key.
func (m *model) checkVersions(
	in cell.ID, s *engine.State, f engine.Fact, known *job, j *engine.Job,
) {
	key := j.Ordering().Unique
	if _, granted := f.(*engine.GrantFact); !granted || key == "" || !s.Limits().Supersede {
		return
	}
	for later := j.Lane.After(j.Seq); later != nil; later = j.Lane.After(later.Seq) {
		o := later.Ordering()
		if o.Replace && o.Unique == key && later.Spec.Operation == j.Spec.Operation {
			m.fail("only the latest version starts", "%s granted %v after %v",
				in, known.id, later.ID)
		}
	}
}

// checkListOrder checks that no job of a request was created after an earlier one with the same
// order key had been rejected.
func (w *world) checkListOrder(req *pb.SubmitBatchRequest, resp *pb.SubmitBatchResponse) {
	var rejected ordering.Failures[int]
	for i, r := range resp.GetResults() {
		job := req.GetJobs()[i]
		if r.GetRejection() != nil {
			rejected.Add(job, i)
		} else if earlier, ok := rejected.Before(job); ok && !r.GetDuplicate() {
			w.fail("a sequence runs in order", "%s overtook job %d of its request, which got %v",
				r.GetJobId(), earlier, resp.GetResults()[earlier].GetRejection())
		}
	}
}
