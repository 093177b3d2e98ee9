package forward

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/dataplane/route"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func (c *fakeJobCell) WaitJobs(
	ctx context.Context, req *pb.WaitJobsRequest,
) (*pb.WaitJobsResponse, error) {
	resp := &pb.WaitJobsResponse{Rejections: map[string]*pb.Rejection{}}
	for until := time.Now().Add(waitOf(req.GetTimeout(), time.Minute)); ; {
		for _, id := range req.GetJobIds() {
			got, err := c.GetJob(ctx, &pb.GetJobRequest{JobId: id})
			switch {
			case connect.CodeOf(err) == connect.CodeUnavailable:
				return nil, err
			case err != nil:
				resp.Rejections[id] = &pb.Rejection{Reason: rejection.ReasonNotFound}
			case got.GetJob().GetState() == pb.JobState_JOB_STATE_SUCCEEDED:
				resp.Jobs = append(resp.Jobs, got.GetJob())
			}
		}
		if len(resp.Jobs)+len(resp.Rejections) > 0 || time.Now().After(until) {
			return resp, nil
		}
		if sleep.For(ctx, 50*time.Millisecond) != nil {
			until = time.Time{} // the next pass is the last
		}
	}
}

// While one lane moves, no job is reported missing, and jobs may finish in either cell.
func TestWaitJobsAcrossMove(t *testing.T) {
	for _, ends := range cell.Classes() {
		synctest.Test(t, func(t *testing.T) {
			w := newMigratingCluster(t, nil)
			defer w.close()
			s, req := w.jobService(), &pb.WaitJobsRequest{}
			for _, class := range cell.Classes() {
				j, err := s.Submit(t.Context(), &pb.SubmitRequest{Job: spec(pb.Class(class), "x")})
				if err != nil {
					t.Fatal(err)
				}
				req.JobIds = append(req.JobIds, j.GetJobId())
			}
			time.AfterFunc(time.Second, func() {
				w.fence(lane(cell.ClassBatch))
				time.Sleep(time.Second)
				w.commitLane(lane(cell.ClassBatch), "b", 0, time.Second)
				time.Sleep(18 * time.Second)
				w.mu.Lock()
				defer w.mu.Unlock()
				_, l := w.owner(lane(ends))
				l.jobs[0].done = true
			})
			began := time.Now()
			resp, err := s.WaitJobs(t.Context(), req)
			if took := time.Since(began); took.Truncate(time.Second) != 20*time.Second ||
				len(resp.GetJobs()) != 1 || len(resp.GetRejections()) != 0 {
				t.Errorf("%v: %v, %v after %v", ends, resp, err, took)
			}
			req.JobIds = append(req.JobIds, "unknown")
			if resp, err = s.WaitJobs(t.Context(), req); len(resp.GetRejections()) != 1 {
				t.Errorf("with an unknown job: %v, %v", resp, err)
			}
		})
	}
}

// The empty home of a tenant without routes is also the name of the control plane's upstream.
func TestWaitJobsWhenTheTenantLosesItsRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newMigratingCluster(t, nil)
		defer w.close()
		s := w.jobService()
		j, err := s.Submit(t.Context(), &pb.SubmitRequest{Job: spec(pb.Class_CLASS_BATCH, "x")})
		if err != nil {
			t.Fatal(err)
		}
		batch := lane(cell.ClassBatch)
		w.fence(batch)
		time.AfterFunc(time.Second, func() {
			w.update(route.Update{Index: 1000, TenantsRemoved: []cell.TenantID{batch.Tenant}})
		})
		_, err = s.WaitJobs(t.Context(), &pb.WaitJobsRequest{JobIds: []string{j.GetJobId()}})
		if rejection.From(err).GetReason() != rejection.ReasonUnplaced {
			t.Errorf("got %v, want the reason %s", err, rejection.ReasonUnplaced)
		}
	})
}
