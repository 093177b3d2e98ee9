package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func limitedOnce(keys ...string) func(*fairleadv1.JobSpec) *fairleadv1.Rejection {
	return func(spec *fairleadv1.JobSpec) *fairleadv1.Rejection {
		at := slices.Index(keys, spec.GetIdempotencyKey())
		if at < 0 {
			return nil
		}
		keys = slices.Delete(keys, at, at+1)
		return &fairleadv1.Rejection{
			Code: "resource_exhausted", Reason: "SUBMIT_RATE",
			RetryAfter: durationpb.New(3 * time.Second),
		}
	}
}

// No call overtakes one that is in flight, backs off or is still queued, and other sequences pass.
func TestCallsOfASequenceAreSerialized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeServer()
		s.judge = limitedOnce("1")
		s.before = func(_ context.Context, batch int, _ []*fairleadv1.JobSpec) error {
			time.Sleep(time.Second / time.Duration(batch)) // later requests are faster
			return nil
		}
		c := direct(t, s, Config{BatchesInFlight: 8})
		job := func(key, sequence string) Job {
			return Job{
				Operation: "op", IdempotencyKey: key, Sequence: sequence,
			}
		}
		short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		var all sync.WaitGroup
		for _, call := range []func(){
			func() { _, _ = c.Submit(t.Context(), job("1", "a")) },
			func() { _, _ = c.Submit(short, job("gave up", "a")) },
			func() {
				_, _ = c.SubmitAll(t.Context(),
					[]Job{job("2", "a"), job("3", "b"), job("4", "a")})
			},
			func() { _, _ = c.Submit(t.Context(), job("5", "b")) },
			func() { _, _ = c.Submit(t.Context(), job("0", "c")) },
		} {
			all.Go(call)
			synctest.Wait()
		}
		all.Wait()
		for n := range 6 {
			if got := s.jobs[fmt.Sprint(n)]; got != fmt.Sprint("job-", n) {
				t.Errorf("job %d was accepted as %s", n, got)
			}
		}
		if len(s.jobs) != 6 || len(c.order.queues) != 0 {
			t.Errorf("%d jobs were accepted, and %d queues are left",
				len(s.jobs), len(c.order.queues))
		}
	})
}

func TestAbandonedRequestStillHoldsItsSequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeServer()
		s.before = func(_ context.Context, batch int, _ []*fairleadv1.JobSpec) error {
			time.Sleep(time.Second / time.Duration(batch*batch))
			return nil
		}
		c := direct(t, s, Config{BatchesInFlight: 2})
		short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, _ = c.Submit(short, Job{Operation: "op", Sequence: "a"})
		got, err := c.Submit(t.Context(), Job{Operation: "op", Sequence: "a"})
		if got.ID != "job-1" {
			t.Errorf("the second job is %q: %v", got.ID, err)
		}
	})
}

func TestSubmitAllWithOneAttemptReturnsRejectionsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newFakeServer(), time.Now()
		s.judge = limitedOnce("1")
		c := direct(t, s, Config{AttemptsMax: 1})

		results, err := c.SubmitAll(t.Context(), keyedJobs(3))
		if !errors.Is(err, ErrLimited) || AsError(results[1].Err).RetryAfter != 3*time.Second ||
			len(s.jobs) != 2 || time.Since(began) > 0 {
			t.Errorf("after %v, the results are %+v: %v", time.Since(began), results, err)
		}
	})
}
