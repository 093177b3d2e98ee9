package client

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// steppingJob starts at a set time, and then reports a new step at each interval. As on a server,
// a step does not end a poll.
type steppingJob struct {
	fairleadv1connect.UnimplementedJobServiceHandler

	starts, ends time.Time
	step         time.Duration
	payload      *pb.Payload
	polls        atomic.Int64
}

func newSteppingJob(t *testing.T, queued, step time.Duration, steps int) (*steppingJob, *Client) {
	starts := time.Now().Add(queued)
	s := &steppingJob{starts: starts, ends: starts.Add(step * time.Duration(steps)), step: step}
	c := direct(t, newFakeServer(), Config{})
	c.service = s
	return s, c
}

func (s *steppingJob) WaitJob(
	ctx context.Context, req *pb.WaitJobRequest,
) (*pb.WaitJobResponse, error) {
	s.polls.Add(1)
	if err := Pause(ctx, min(req.GetTimeout().AsDuration(), time.Until(s.ends))); err != nil {
		return nil, err
	}

	job := &pb.Job{State: pb.JobState_JOB_STATE_READY, Payload: s.payload}
	switch ran := time.Since(s.starts); {
	case time.Until(s.ends) <= 0:
		job.State = pb.JobState_JOB_STATE_SUCCEEDED
	case ran >= 0:
		job.State = pb.JobState_JOB_STATE_LEASED
		job.Progress = &pb.Progress{Text: strconv.Itoa(int(ran / s.step))}
	}
	return &pb.WaitJobResponse{Job: job, Done: Ended(job.GetState())}, nil
}

// watchSteps returns the step of each yielded job that has one. It checks the time between yields.
func watchSteps(t *testing.T, c *Client) (steps []string) {
	last := time.Now()
	for job, err := range c.Watch(t.Context(), "job-1") {
		gap := time.Since(last)
		if err != nil || gap > 30*time.Second || gap < time.Second && !Ended(job.GetState()) {
			t.Errorf("Watch yielded %v, %v after %v", job, err, gap)
		}
		last = time.Now()
		if job.GetProgress() != nil {
			steps = append(steps, job.GetProgress().GetText())
		}
	}
	return steps
}

func TestWatchYieldsProgress(t *testing.T) {
	for name, tt := range map[string]struct {
		queued, step time.Duration
		steps, want  int
	}{
		"each step once":    {0, 3 * time.Second, 10, 10},
		"slow steps":        {0, 20 * time.Second, 10, 10},
		"after a long wait": {time.Hour + time.Second, 12 * time.Second, 10, 10},
		"a bounded rate":    {0, time.Millisecond, 10_500, 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, c := newSteppingJob(t, tt.queued, tt.step, tt.steps)
				steps := watchSteps(t, c)
				if len(steps) != tt.want || len(slices.Compact(slices.Clone(steps))) != tt.want {
					t.Errorf("Watch yielded the steps %q, want %d different ones", steps, tt.want)
				}
			})
		})
	}
}

// Polls count toward the tenant's request rate, which its submissions need too.
func TestWatchPollsSparingly(t *testing.T) {
	const length = 10 * time.Minute
	for name, tt := range map[string]struct {
		watches, payloadBytes int
		step                  time.Duration
		pollsMax              int64
	}{
		"no change":       {1, 0, length, 100},
		"a large payload": {1, 1 << 20, time.Second, 90},
		"many watches":    {100, 0, time.Second, 21 * 600},
		"very many":       {600, 0, time.Second, 600 * 26}, // as many as waits need
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, c := newSteppingJob(t, 0, tt.step, int(length/tt.step))
				s.payload = &pb.Payload{Body: &pb.Payload_Data{Data: make([]byte, tt.payloadBytes)}}
				var watches sync.WaitGroup
				for i := range tt.watches {
					watches.Go(func() { watchSteps(t, c.ForTenant("tenant-"+strconv.Itoa(i))) })
				}
				watches.Wait()
				if polls := s.polls.Load(); polls > tt.pollsMax {
					t.Errorf("%d polls, want at most %d", polls, tt.pollsMax)
				}
			})
		})
	}
}
