package world

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// runBatch creates, closes, cancels and deletes a job batch. The batch is closed while its jobs are
// still running and adding children.
func runBatch(s *step) {
	class := s.class()
	id := s.batchID(class)
	s.try(&pb.CreateBatchRequest{BatchId: id, Class: class})
	for range 2 {
		j := s.plainJob()
		j.Class, j.BatchId = class, id
		s.try(&pb.SubmitRequest{Job: j})
	}
	s.try(&pb.CloseBatchRequest{BatchId: id})
	s.try(&pb.WaitBatchRequest{BatchId: id, Timeout: s.seconds(3)})
	s.try(&pb.CancelBatchRequest{BatchId: id})
	s.try(&pb.WaitBatchRequest{BatchId: id, Timeout: s.seconds(3)})
	s.try(&pb.DeleteBatchRequest{BatchId: id, DryRun: s.chance(10)})
}

// addChild adds a job to the batch of an attempt, which may have ended. Children add none.
func (w worker) addChild(l *pb.JobLease) {
	id := l.GetLabels()[engine.LabelBatch]
	if id == "" || l.GetLabels()[behaviorLabel] == "" {
		return
	}
	c := client{world: w.world, name: w.session, tenant: l.GetTenant()}
	c.try(&pb.SubmitRequest{Job: &pb.JobSpec{
		Operation: c.defaultOperation(), Class: l.GetClass(),
		IdempotencyKey: fmt.Sprint("child-of-", l.GetJobId()),
		BatchId:        id, BatchParent: l.GetJobId() + ":" + l.GetToken(),
	}})
}

// checkJoin checks that a new job's batch could accept it. The model's lock is held.
func (m *model) checkJoin(in cell.ID, f *engine.SubmitFact, j *engine.Job) {
	k := f.Spec.Links
	if k == nil || k.Batch == "" {
		return
	}
	b, _ := j.Lane.Batch(k.Batch)
	running := false
	if k.Parent != nil {
		parent := m.cells[in].Job(k.Parent.Job)
		running = parent != nil && parent.State == engine.Leased &&
			parent.Lease.Token == k.Parent.Token
	}
	if b.Finished != 0 || b.CancelledAt != 0 || !running && (b.Closed != 0 || k.Parent != nil) {
		m.fail("only its running jobs add to a closed batch", "%s added %v to %+v", in, j.ID, b)
	}
}
