package gateway

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// pacedServer is a pacer in front of a slow handler. It records the handler's time per tenant.
type pacedServer struct {
	handler http.Handler
	takes   time.Duration

	mu    sync.Mutex
	spent map[cell.TenantID]time.Duration
	most  map[cell.TenantID]int // requests at a time
	now   map[cell.TenantID]int
}

// newPacedServer returns a pacer with a fixed light rate, which pauses heavy tenants whenever
// others are active.
func newPacedServer(takes time.Duration) *pacedServer {
	return newPacedWith(PacerConfig{LightRate: 4 << 20}, takes)
}

func newPacedWith(cfg PacerConfig, takes time.Duration) *pacedServer {
	p := &pacedServer{
		takes: takes, spent: map[cell.TenantID]time.Duration{}, most: map[cell.TenantID]int{},
		now: map[cell.TenantID]int{},
	}
	cfg.Log = slog.New(slog.DiscardHandler)
	pacer := NewPacer(cfg)
	pacer.rate, pacer.burst = 4<<20, 4<<20/8
	// with two CPU cores
	pacer.heavy, pacer.large = newTenantQueue(128<<10, paceWaitMax), newTenantQueue(1, paceWaitMax)
	p.handler = pacer.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		c, _ := CallerFrom(r.Context())
		p.mu.Lock()
		p.now[c.Tenant]++
		p.most[c.Tenant] = max(p.most[c.Tenant], p.now[c.Tenant])
		p.mu.Unlock()
		time.Sleep(p.takes)
		p.mu.Lock()
		p.now[c.Tenant]--
		p.spent[c.Tenant] += p.takes
		p.mu.Unlock()
	}))
	return p
}

// send sends a request with the given decoded size, and returns its duration and response.
func (p *pacedServer) send(
	ctx context.Context, tenant cell.TenantID, procedure string, decoded int64,
) (time.Duration, *httptest.ResponseRecorder) {
	r := httptest.NewRequestWithContext(context.WithValue(ctx, callerKey{},
		&cell.Caller{Tenant: tenant}), http.MethodPost, procedure, nil)
	r.Header.Set("Content-Type", "application/json")
	r.Body = &bufferedBody{in: &incoming{decodeBytes: decoded}}
	w, began := httptest.NewRecorder(), time.Now()
	p.handler.ServeHTTP(w, r)
	return time.Since(began), w
}

// flood sends requests continuously from several callers until ctx ends.
func (p *pacedServer) flood(
	ctx context.Context, wg *sync.WaitGroup, tenant cell.TenantID, callers int, decoded int64,
) {
	for range callers {
		wg.Go(func() {
			for ctx.Err() == nil {
				p.send(ctx, tenant, fairleadv1connect.JobServiceSubmitBatchProcedure, decoded)
			}
		})
	}
}

// A request with a fast handler is still charged for reading and responding.
func TestCheapRequestsArePacedToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const explain = fairleadv1connect.JobServiceExplainJobProcedure
		p, calls := newPacedServer(10*time.Microsecond), 0
		p.send(t.Context(), "quiet", explain, 0)
		for began := time.Now(); time.Since(began) < time.Second; calls++ {
			p.send(t.Context(), "flood", explain, 0)
		}
		if calls < 1000 || calls > 2000 {
			t.Errorf("%d calls a second with another tenant active, want 1,000 to 2,000", calls)
		}
		time.Sleep(pacePauseMax) // until the last pause is over
	})
}

// A flooding tenant gets a quarter of the server's time while another tenant is active, and all of
// it otherwise. The other tenant never waits. This holds for large and small requests.
func TestFloodsLeaveTimeToOthers(t *testing.T) {
	const length = 8 * time.Second
	for name, c := range map[string]struct {
		decoded  int64
		callers  int
		parallel int // of the paced requests that small ones may come to
	}{
		"large batches": {500 << 10, 16, 1},
		"single jobs":   {1 << 10, 64, 13},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const takes = 5 * time.Millisecond
				p := newPacedServer(takes)
				var wg sync.WaitGroup
				ctx, cancel := context.WithTimeout(t.Context(), length)
				defer cancel()
				p.flood(ctx, &wg, "flood", c.callers, c.decoded)
				time.Sleep(length / 2)
				p.mu.Lock()
				alone := p.spent["flood"]
				p.mu.Unlock()
				if want := time.Duration(c.callers) * (length / 2) * 9 / 10; alone < want {
					t.Errorf("alone it was served for %v of %v", alone, want)
				}
				if took, _ := p.send(ctx, "quiet", fairleadv1connect.JobServiceSubmitProcedure,
					1<<10); took != takes {
					t.Errorf("the first request of another took %v", took)
				}
				time.Sleep(time.Second) // until the requests admitted earlier finish
				p.mu.Lock()
				p.most["flood"], alone = 0, p.spent["flood"]
				p.mu.Unlock()
				began := time.Now()
				for time.Since(began) < length/4 {
					time.Sleep(20 * time.Millisecond)
					if took, _ := p.send(ctx, "quiet", fairleadv1connect.JobServiceSubmitProcedure,
						1<<10); took != takes {
						t.Errorf("another's request took %v, of %v", took, takes)
					}
				}
				p.mu.Lock()
				beside := p.spent["flood"] - alone
				p.mu.Unlock()
				length := time.Since(began)
				// The light rate may allow more.
				light := length * time.Duration(4<<20/(c.decoded+paceUnit)) / 200 // of 5 ms each
				if want := max(light, time.Duration(c.parallel)*length/4); beside > want*11/10 ||
					beside < want/2 {
					t.Errorf("with a competitor, the tenant was served for %v, want about %v",
						beside, want)
				}
				wg.Wait()
			})
		})
	}
}

// Paced requests run in bursts even if their durations differ, so the server is idle in between.
func TestFloodsPauseAsAWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPacedServer(time.Millisecond)
		var wg sync.WaitGroup
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		p.send(ctx, "quiet", fairleadv1connect.JobServiceSubmitProcedure, 1)
		for range 64 {
			p.flood(ctx, &wg, "flood", 1, 1<<10)
			time.Sleep(370 * time.Microsecond)
		}
		time.Sleep(time.Second)
		free := 0
		for range 1000 {
			time.Sleep(101 * time.Microsecond)
			p.mu.Lock()
			if p.now["flood"] == 0 {
				free++
			}
			p.mu.Unlock()
		}
		if free < 700 {
			t.Errorf("the server was free at %d of 1000 looks", free)
		}
		wg.Wait()
	})
}

// Without a light rate, a busy tenant is paused only while light submissions exceed their budget.
func TestPausesFollowLightTenantsLatency(t *testing.T) {
	t.Parallel()
	const takes, callers = 5 * time.Millisecond, 64
	for budget, paused := range map[time.Duration]bool{2 * takes: false, takes / 2: true} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacedWith(PacerConfig{LightLatency: budget}, takes)
			var wg sync.WaitGroup
			ctx, cancel := context.WithCancel(t.Context())
			p.flood(ctx, &wg, "flood", callers, 1<<10)
			// share returns the part of a second for which the flood's callers were served.
			share := func(light bool) float64 {
				p.mu.Lock()
				p.spent["flood"] = 0
				p.mu.Unlock()
				for range 40 {
					if light {
						wg.Go(func() {
							p.send(ctx, "quiet", fairleadv1connect.JobServiceSubmitProcedure, 1)
						})
					}
					time.Sleep(time.Second / 40)
				}
				p.mu.Lock()
				defer p.mu.Unlock()
				return p.spent["flood"].Seconds() / callers
			}
			share(true)
			if got := share(true); got < 0.25 != paused || !paused && got < 0.98 {
				t.Errorf("budget %v: with a light tenant, the flood was served %.2f of the time",
					budget, got)
			}
			time.Sleep(feedbackExpiry + pacePauseMax)
			if got := share(false); got < 0.98 {
				t.Errorf("budget %v: after the light tenant, the flood was served %.2f of the time",
					budget, got)
			}
			cancel()
			wg.Wait()
			time.Sleep(pacePauseMax)
		})
	}
}

// blockedWriter is the connection of a caller that does not read its response.
type blockedWriter struct {
	http.ResponseWriter
	gone <-chan struct{}
}

func (w blockedWriter) Write(p []byte) (int, error) { <-w.gone; return len(p), nil }

func TestUnreadResponseBlocksNoOtherRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pacer := NewPacer(PacerConfig{Log: slog.New(slog.DiscardHandler)})
		pacer.large = newTenantQueue(1, decodeWaitMax)
		h := pacer.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte("a page"))
		}))
		list := func(w http.ResponseWriter, tenant cell.TenantID) {
			ctx := context.WithValue(t.Context(), callerKey{}, &cell.Caller{Tenant: tenant})
			r := httptest.NewRequestWithContext(ctx, http.MethodPost,
				fairleadv1connect.JobServiceListJobsProcedure, nil)
			r.Body = &bufferedBody{in: &incoming{decodeBytes: pacer.heavy.Capacity()}}
			h.ServeHTTP(w, r)
		}
		list(httptest.NewRecorder(), "quiet")
		go list(blockedWriter{httptest.NewRecorder(), t.Context().Done()}, "deaf")
		synctest.Wait()
		w, began := httptest.NewRecorder(), time.Now()
		list(w, "quiet")
		if w.Code != http.StatusOK || time.Since(began) > 0 {
			t.Errorf("another tenant's list: %d after %v", w.Code, time.Since(began))
		}
	})
}

// An occasional large request waits only for the request in progress, not for a flood's pauses.
func TestOccasionalBatchesDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 5 * time.Millisecond
		p := newPacedServer(takes)
		var wg sync.WaitGroup
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		p.flood(ctx, &wg, "flood", 16, 500<<10)
		time.Sleep(time.Second)
		var all []time.Duration
		for range 20 {
			took, _ := p.send(ctx, "modest",
				fairleadv1connect.JobServiceSubmitBatchProcedure, 100<<10)
			all = append(all, took)
			time.Sleep(200 * time.Millisecond)
		}
		slices.Sort(all[1:])
		if all[len(all)-1] > 3*takes { // the flood was alone until the first one
			t.Errorf("batches took %v", all)
		}
		wg.Wait()
	})
}

// Long polls, outcomes and the platform's calls are not paced. A request that waits too long gets
// an error with the reason.
func TestPacerExemptionsAndTimeout(t *testing.T) {
	const takes = 40 * time.Second // above the wait limit
	for procedure, held := range map[string]bool{
		fairleadv1connect.JobServiceSubmitBatchProcedure: true,
		fairleadv1connect.JobServiceListJobsProcedure:    true,
		fairleadv1connect.JobServiceWaitJobProcedure:     false,
		fairleadv1connect.WorkerServiceReportProcedure:   false,
		fairleadv1connect.WorkerServiceLeaseProcedure:    false,
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacedServer(takes)
			var wg sync.WaitGroup
			ask := func(tenant cell.TenantID, procedure string, decoded int64) {
				wg.Go(func() { p.send(t.Context(), tenant, procedure, decoded) })
				synctest.Wait()
			}
			for range 3 {
				ask("flood", fairleadv1connect.JobServiceSubmitBatchProcedure, 2<<20)
			}
			ask("quiet", fairleadv1connect.JobServiceSubmitProcedure, 1)
			ask("", fairleadv1connect.JobServiceSubmitProcedure, 1)
			// Takes the only slot.
			ask("flood", fairleadv1connect.JobServiceSubmitBatchProcedure, 2<<20)
			took, w := p.send(t.Context(), "flood", procedure, 2<<20)
			switch refused := w.Code == http.StatusTooManyRequests &&
				strings.Contains(w.Body.String(), LimitLightRate); {
			case held && (took != paceWaitMax || !refused):
				t.Errorf("%s: after %v: %d %s", procedure, took, w.Code, w.Body)
			case !held && took != takes:
				t.Errorf("%s took %v", procedure, took)
			}
			if took, _ := p.send(t.Context(), "", fairleadv1connect.JobServiceSubmitBatchProcedure,
				2<<20); took != takes {
				t.Errorf("the platform's call took %v", took)
			}
			wg.Wait()
		})
	}
}
