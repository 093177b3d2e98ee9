package client

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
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
