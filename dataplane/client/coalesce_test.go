package client

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// Callers that submit in a loop share one round trip. They do not split into alternating groups.
func TestReturningCallersShareTheNextBatch(t *testing.T) {
	const callers, rounds = 64, 100
	synctest.Test(t, func(t *testing.T) {
		s := newFakeServer()
		s.before = func(context.Context, int, []*fairleadv1.JobSpec) error {
			time.Sleep(time.Second)
			return nil
		}
		c := direct(t, s, Config{})
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				for range rounds {
					if _, err := c.Submit(t.Context(), Job{Operation: "op"}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		if n := len(s.sizes()); n > rounds*3/2 {
			t.Errorf("%d rounds took %d batches", rounds, n)
		}
	})
}

// A caller that gave up never wakes, and the next batch does not wait for it.
func TestTheNextBatchDoesNotWaitForCallersThatHaveGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeServer()
		s.before = func(context.Context, int, []*fairleadv1.JobSpec) error {
			time.Sleep(time.Second)
			return nil
		}
		c, began := direct(t, s, Config{}), time.Now()
		var all sync.WaitGroup
		submit := func(after, patience time.Duration) {
			all.Go(func() {
				time.Sleep(after)
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				_, _ = c.Submit(ctx, Job{Operation: "op"})
			})
		}
		submit(0, time.Minute)
		submit(time.Second/2, time.Minute)
		submit(time.Second/2, time.Second) // it gives up during the second batch
		submit(3*time.Second/2, time.Minute)
		all.Wait()
		if time.Since(began) != 3*time.Second {
			t.Errorf("three batches of a second took %v: %v", time.Since(began), s.sizes())
		}
	})
}

func TestLargerPayloadsMakeSmallerBatches(t *testing.T) {
	for bytes, want := range map[int]int{200: 500, 4 << 10: 80, 32 << 10: 16, 128 << 10: 8} {
		q := &queue{}
		for range 600 {
			q.pending = append(q.pending, &submission{bytes: bytes})
		}
		if got := len(q.take()); got != want {
			t.Errorf("a batch has %d jobs of %d bytes, want %d", got, bytes, want)
		}
	}
}

// slowServer returns a server that takes a second for each batch.
func slowServer() *fakeServer {
	s := newFakeServer()
	s.before = func(context.Context, int, []*fairleadv1.JobSpec) error {
		time.Sleep(time.Second)
		return nil
	}
	return s
}

// submitEach submits jobs of the given size, one goroutine for each and in that order.
func submitEach(t *testing.T, all *sync.WaitGroup, c *Client, jobs, bytes int) {
	t.Helper()
	for range jobs {
		all.Go(func() {
			job := Job{Operation: "op", Payload: Bytes("", make([]byte, bytes))}
			if _, err := c.Submit(t.Context(), job); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
	}
}

func TestOnlyAFullBatchIsSentEarly(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg         Config
		jobs, bytes int
		want        int
	}{
		"small jobs":        {Config{}, 64, 200, 1},
		"many small jobs":   {Config{}, 3 * batchJobsMax, 200, 2},
		"large jobs":        {Config{}, 64, 16 << 10, 2},
		"few large jobs":    {Config{}, 16, 16 << 10, 1},
		"an explicit limit": {Config{BatchesInFlight: 1}, 64, 16 << 10, 1},
		"limited attempts":  {Config{AttemptsMax: 1}, 64, 16 << 10, 1},
		"an overall limit":  {Config{TenantBatchesInFlight: 2}, 64, 16 << 10, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := slowServer()
				var all sync.WaitGroup
				submitEach(t, &all, direct(t, s, tt.cfg), tt.jobs, tt.bytes)
				all.Wait()

				if s.most != tt.want || len(s.order) != tt.jobs {
					t.Errorf("got %d requests at once and %d jobs, want %d and %d",
						s.most, len(s.order), tt.want, tt.jobs)
				}
			})
		})
	}
}

// Whenever it arrives, a tenant's submission takes one round trip, however many batches another
// tenant of the same client has waiting.
func TestATenantDoesNotWaitBehindAnothersBatches(t *testing.T) {
	for _, inFlight := range []int{0, 1, 2, 4} {
		for arrives := time.Second / 2; arrives < 5*time.Second; arrives += time.Second {
			synctest.Test(t, func(t *testing.T) {
				c := direct(t, slowServer(), Config{BatchesInFlight: inFlight})
				var all sync.WaitGroup
				defer all.Wait()
				submitEach(t, &all, c.ForTenant("busy"), 200, 16<<10)

				time.Sleep(arrives)
				began := time.Now()
				_, err := c.ForTenant("quiet").Submit(t.Context(), Job{Operation: "op"})
				if took := time.Since(began); err != nil || took != time.Second {
					t.Errorf("%d in flight, after %v: took %v, error %v",
						inFlight, arrives, took, err)
				}
			})
		}
	}
}

// If a tenant's limits reject a second request, later batches must not keep overtaking it.
func TestARejectionEndsEarlyBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inFlight, rejected atomic.Int32
		s := newFakeServer()
		s.before = func(context.Context, int, []*fairleadv1.JobSpec) error {
			defer inFlight.Add(-1)
			if inFlight.Add(1) > 1 {
				rejected.Add(1)
				const code = connect.CodeResourceExhausted
				return rejection.New(code, reject(code, "CALLS_IN_FLIGHT_MAX", time.Second))
			}
			time.Sleep(100 * time.Millisecond)
			return nil
		}

		var all sync.WaitGroup
		submitEach(t, &all, direct(t, s, Config{}), 1000, 16<<10)
		all.Wait()

		if got := rejected.Load(); got != 1 || len(s.order) != 1000 {
			t.Errorf("got %d rejections and %d jobs, want 1 and 1000", got, len(s.order))
		}
	})
}
