package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	roundTrip = time.Millisecond
	fastJob   = 50 * time.Microsecond
)

// startTimed starts a worker one round trip away from c. Its jobs come from addTimed.
func startTimed(t *testing.T, c *fakeCell, cfg Config) *running {
	t.Helper()
	cfg.DrainTimeout = -1
	far := slowCell{fakeCell: c, travel: func() { time.Sleep(roundTrip / 2) }}
	return start(t, far, cfg, func(ctx context.Context, task *Task) (client.Payload, error) {
		d, err := time.ParseDuration(task.Labels["runs"])
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return client.Payload{}, err
	})
}

func (c *fakeCell) addTimed(n int, runs time.Duration) {
	labels := map[string]string{"runs": runs.String()}
	c.add(n, func(_ int, l *fairleadv1.JobLease) { l.Labels = labels })
}

// capacity is the slots and prefetch that the worker last announced.
func (c *fakeCell) capacity() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session.capacity
}

func TestPrefetchFollowsThePaceOfJobs(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg  Config
		runs time.Duration
		want int
	}{
		"slow jobs":    {Config{Slots: 8}, 5 * time.Millisecond, 2},
		"fast jobs":    {Config{Slots: 8}, 400 * time.Microsecond, 32},
		"instant jobs": {Config{Slots: 8}, 0, windowMax},
		"more time":    {Config{Slots: 8, PrefetchTime: 6e6}, 5 * time.Millisecond, 8},
		"fixed":        {Config{Slots: 8, Prefetch: 2}, 0, 2},
		"none":         {Config{Slots: 8, Prefetch: -1}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newFakeCell()
				c.addTimed(20_000, tt.runs)
				r := startTimed(t, c, tt.cfg)
				time.Sleep(85 * time.Millisecond)
				st := r.worker.Stats()
				if st.Prefetch != tt.want || c.capacity() != 8+tt.want || st.Released > 0 {
					t.Errorf("want prefetch %d; announced capacity %d, %+v",
						tt.want, c.capacity(), st)
				}
				mustStop(t, r)
			})
		})
	}
}

func TestWindowOutlastsALateResponse(t *testing.T) {
	for name, tt := range map[string]struct {
		after         time.Duration
		running, want int
	}{
		"the worker has waited for its cell": {30 * time.Millisecond, 0, 256},
		"it has waited for too long":         {50 * time.Millisecond, 0, 2},
		"its jobs have become slow":          {10 * time.Millisecond, 4, 2},
	} {
		began := time.Unix(0, 0)
		w := newWindow(Config{Slots: 8, Prefetch: 2, PrefetchTime: 2 * time.Millisecond}, began)
		w.size = 256

		w.resize(began.Add(tt.after), tt.running)
		if w.size != tt.want {
			t.Errorf("%s: the size is %d, want %d", name, w.size, tt.want)
		}
	}
}

// Eight free slots would hold 32 of these jobs. One starts five of them in 2 ms.
func TestSlotsWithLongJobsDoNotCountForPrefetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCell()
		c.addTimed(7, time.Minute)
		c.addTimed(500, 400*time.Microsecond)
		r := startTimed(t, c, Config{Slots: 8})
		time.Sleep(100 * time.Millisecond)
		mustStop(t, r)
		if got := c.session.heldMax - 8; got < 4 || got > 8 {
			t.Errorf("held up to %d jobs beyond the slots, want 4 to 8", got)
		}
	})
}

func TestUnstartedJobsGoBackWhenLongOnesFollow(t *testing.T) {
	for name, tt := range map[string]struct {
		prefetch int
		runs     time.Duration
		keeps    int
	}{
		"long jobs":   {0, time.Minute, 2},
		"slower jobs": {0, 8 * time.Millisecond, 2},
		"fixed":       {100, time.Minute, 100},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const fast, slots = 3000, 4
				c := newFakeCell()
				c.addTimed(fast, fastJob)
				c.addTimed(500, tt.runs)
				r := startTimed(t, c, Config{Slots: slots, Prefetch: tt.prefetch})
				for r.worker.Stats().Succeeded < fast {
					time.Sleep(roundTrip)
				}
				if held := c.tally().leased; held < 64 {
					t.Errorf("only %d jobs are held when the fast ones end", held)
				}
				time.Sleep(30*time.Millisecond + 2*roundTrip)
				got, want := c.tally(), slots+tt.keeps
				if got.leased != want || c.capacity() != want || len(got.violations)+got.freed > 0 {
					t.Errorf("want %d held; announced capacity %d, %+v", want, c.capacity(), got)
				}
				mustStop(t, r)
			})
		})
	}
}

func TestIdleWorkerTakesNoMoreThanItsMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCell()
		c.addTimed(2000, fastJob)
		r := startTimed(t, c, Config{Slots: 4})
		time.Sleep(400 * time.Millisecond)
		calls := r.worker.Stats().LeaseCalls
		time.Sleep(5 * time.Second)
		if n := r.worker.Stats().LeaseCalls - calls; n > 0 {
			t.Errorf("an idle worker polled %d more times", n)
		}
		for range 200 { // fast jobs, but no backlog
			c.addTimed(1, fastJob)
			time.Sleep(roundTrip)
		}
		c.addTimed(100, time.Minute)
		time.Sleep(time.Second)
		if got := c.tally(); got.leased != 4+PrefetchDefault || got.released > 0 {
			t.Errorf("tally %+v", got)
		}
		mustStop(t, r)
	})
}

func TestMixedJobsAreNotReturnedOverAndOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCell()
		for range 10 {
			c.addTimed(400, fastJob)
			c.addTimed(1, 50*time.Millisecond)
		}
		r := startTimed(t, c, Config{Slots: 1})
		time.Sleep(time.Second)
		if got := c.tally().released; got == 0 || got > 32 {
			t.Errorf("%d jobs were released in a second, want one window of at most 32", got)
		}
		mustStop(t, r)
	})
}

func TestJobGoesBackAfterASecondAndIsNotPrefetchedAgain(t *testing.T) {
	for name, prefetch := range map[string]int{"default": 0, "fixed": 50} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newFakeCell()
				c.addTimed(1, 15*time.Second)
				c.addTimed(2, 10*time.Millisecond)
				r := startTimed(t, c, Config{Slots: 1, Prefetch: prefetch})
				time.Sleep(time.Second)
				if got := c.tally(); got.leased != 3 {
					t.Errorf("within the second: %+v", got)
				}

				time.Sleep(20 * time.Millisecond)
				before := c.tally()
				time.Sleep(10 * time.Second)
				if got := c.tally(); before.ready != 2 || got.released != before.released {
					t.Errorf("after a second: %+v; later: %+v", before, got)
				}

				c.addTimed(1000, 10*time.Millisecond)
				time.Sleep(10 * time.Second)
				if got := c.tally(); got.leased < 3 || len(got.violations)+got.freed > 0 {
					t.Errorf("short jobs are not prefetched again: %+v", got)
				}
				mustStop(t, r)
			})
		})
	}
}

func TestTooLargeAPrefetchWastesFewLeases(t *testing.T) {
	for _, runs := range []time.Duration{100 * time.Millisecond, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			const jobs, prefetch = 1000, 30
			c := newFakeCell()
			c.addTimed(jobs, runs)
			r := startTimed(t, c, Config{Slots: 1, Prefetch: prefetch})
			time.Sleep(jobs * (runs + 10*roundTrip))
			if got := c.tally(); got.done != jobs || got.released > jobs/10+prefetch {
				t.Errorf("jobs of %v: %+v", runs, got)
			}
			mustStop(t, r)
		})
	}
}

// The cell rejects a request for more than askMax, and treats 0 as slots + prefetch.
func TestLargestWorkerAsksWithinTheBound(t *testing.T) {
	s := newSession(Config{Slots: SlotsMax}.withDefaults(), nil, nil)
	lease, report := s.nextLeaseLocked([]string{"op"}).GetMaxJobs(), s.ledger.jobsToRequest(0)
	if lease != askMax || report != askMax {
		t.Errorf("a Lease asks for %d jobs and a Report for %d, want %d", lease, report, askMax)
	}
}
