package server

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

const (
	quietCount = 5
	// quietGap is the mean time between two jobs of one quiet tenant.
	quietGap = 20 * time.Millisecond
	// stallMin is the time to a job's end above which it counts as a stall.
	stallMin = 50 * time.Millisecond
)

// quietTenants submits jobs, and records their submission and completion latencies.
type quietTenants struct {
	clients []*client.Client

	mu            sync.Mutex
	submits, ends []time.Duration // sorted between two calls of submit
	refusals      []error
	stalls        []string // the first slow job of each
	stalled       time.Time
}

func newQuietTenants(tb testing.TB, server *harness.Server) *quietTenants {
	tb.Helper()
	q := &quietTenants{}
	for i := range quietCount {
		cfg := server.ClientConfig(quietName(i))
		cfg.AttemptsMax = 1
		c, err := client.New(cfg)
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(c.Close)
		q.clients = append(q.clients, c)
	}
	return q
}

// submit submits jobs during a warm-up and then for length, which alone is measured. Arrivals are
// random and open-loop, so that they do not synchronize with the server. It returns when all jobs
// have finished.
func (q *quietTenants) submit(ctx context.Context, warm, length time.Duration) {
	var wg sync.WaitGroup
	began := time.Now()
	for _, c := range q.clients {
		wg.Go(func() {
			gap := func() time.Duration {
				return time.Duration(rand.ExpFloat64() * float64(quietGap))
			}
			for at := gap(); at < warm+length; at += gap() {
				if client.Pause(ctx, time.Until(began.Add(at))) != nil {
					return
				}
				timed := at >= warm
				wg.Go(func() { q.one(ctx, c, timed) })
			}
		})
	}
	wg.Wait()
	slices.Sort(q.submits)
	slices.Sort(q.ends)
}

func (q *quietTenants) one(ctx context.Context, c *client.Client, timed bool) {
	began := time.Now()
	job, err := c.Submit(ctx, client.Job{Operation: noop, Payload: client.JSON(1)})
	submitted := time.Since(began)
	if err == nil {
		_, err = c.Wait(ctx, job.ID)
	}
	ended := time.Since(began)
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		q.refusals = append(q.refusals, err)
	} else if timed {
		q.submits, q.ends = append(q.submits, submitted), append(q.ends, ended)
		if ended > stallMin && time.Since(q.stalled) > time.Second {
			q.stalled = time.Now()
			q.stalls = append(q.stalls, fmt.Sprintf("%v, of which %v to submit",
				ended.Round(time.Millisecond), submitted.Round(time.Millisecond)))
		}
	}
}

func (q *quietTenants) String() string {
	at := func(sorted []time.Duration, percent int) time.Duration {
		return quantile(sorted, percent).Round(10 * time.Microsecond)
	}
	return fmt.Sprintf("%d jobs, %d refused; submission p50 %v, p90 %v, p99 %v; end p50 %v, "+
		"p99 %v; stalls %q",
		len(q.submits), len(q.refusals), at(q.submits, 50), at(q.submits, 90), at(q.submits, 99),
		at(q.ends, 50), at(q.ends, 99), q.stalls)
}
