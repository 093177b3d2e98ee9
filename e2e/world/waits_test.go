package world

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The waits have no timeouts, so a lost notification leaves a job that never finishes.

// nextWait returns the wait with which an attempt ends, or nil.
func (w worker) nextWait(l *pb.JobLease) *pb.Wait {
	waits := l.GetWaits()
	if len(waits) > 0 && waits[0].GetResult() != pb.WaitResult_WAIT_RESULT_PENDING {
		return nil
	}

	c := client{world: w.world, name: w.session, tenant: l.GetTenant()}
	switch l.GetLabels()[behaviorLabel] {
	case fansOut:
		return c.submitChildren(l)
	case isWoken:
		c.wakeSoon(l.GetJobId())
		return &pb.Wait{Name: "approval"}
	default:
		return nil
	}
}

// submitChildren returns the wait for those children that are accepted, or nil without a batch.
func (c client) submitChildren(l *pb.JobLease) *pb.Wait {
	id := "wait:" + l.GetJobId() + ":pages"
	wait := &pb.Wait{Name: "pages", BatchIds: []string{id}}
	if len(l.GetWaits()) > 0 {
		return wait
	}
	if _, err := c.call(&pb.CreateBatchRequest{BatchId: id, Class: l.GetClass()}); err != nil {
		return nil
	}

	for page := range 2 {
		c.try(&pb.SubmitRequest{Job: &pb.JobSpec{
			Operation: c.defaultOperation(), Class: l.GetClass(), BatchId: id,
			IdempotencyKey: fmt.Sprint(id, "/", page), ParentJobId: l.GetJobId(),
		}})
	}
	return wait
}

// wakeSoon sends one wake-up: before the job's wait, at the same time, or seconds later.
func (c client) wakeSoon(id string) {
	wake := func() {
		if _, err := c.call(&pb.RunJobNowRequest{JobId: id}); err == nil {
			c.model.noteWakeUp(id)
		}
	}

	moment := id[len(id)-1] % 4
	if moment == 0 {
		wake()
		return
	}
	c.tasks.Go(func() {
		if pause(c.alive, time.Duration(moment-1)*3*time.Second) {
			wake()
		}
	})
}

// noteWakeUp records a wake-up that the API has confirmed.
func (m *model) noteWakeUp(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	// A lost cell's jobs come back from a backup that may lack the wake-up.
	if known := m.jobs[must(cell.ParseJobID("", id))]; known != nil && m.lostCell == "" {
		known.woken = !known.gone
	}
}

// checkWait checks that a job does not sleep through a confirmed wake-up.
func (m *model) checkWait(in cell.ID, known *job, j *engine.Job) {
	known.woken = known.woken && !known.gone

	wait, _ := j.LastWait()
	if known.woken && j.Parked() && wait.Result == engine.WaitPending {
		m.fail("no wake-up is lost", "%v was woken, and still waits in %s", j.ID, in)
	}
}

// wakeSleepers repeats the wake-ups that faults have kept from their jobs.
func (c client) wakeSleepers() {
	list, _ := call[*pb.ListJobsResponse](c, &pb.ListJobsRequest{
		States: []pb.JobState{pb.JobState_JOB_STATE_DELAYED},
		Labels: map[string]string{behaviorLabel: isWoken},
	})
	for _, j := range list.GetJobs() {
		if len(j.GetWaits()) > 0 {
			c.try(&pb.RunJobNowRequest{JobId: j.GetId()})
		}
	}
}
