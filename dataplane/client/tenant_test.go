package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// partyIn returns the tenant that the transport would send for ctx.
func partyIn(ctx context.Context) string {
	p, _ := ctx.Value(tenantKey{}).(*actingTenant)
	return p.tenant()
}

// Each call names its own tenant in its header, regardless of other calls.
func TestCallsNameTheirTenant(t *testing.T) {
	seen := sync.Map{} // from path and header to nothing
	url := serve(t, newFakeServer(), func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			seen.Store(r.URL.Path+" "+r.Header.Get("Fairlead-Tenant"), true)
			next.ServeHTTP(w, r)
		})
	})
	for _, own := range []string{"", "ops@acme.com"} {
		c, err := New(Config{Addr: url, Tenant: own})
		if err != nil {
			t.Fatal(err)
		}
		for id, header := range map[string]string{
			own: own, "größe|50%": "gr%C3%B6%C3%9Fe|50%25", "a,b": "a%2Cb",
		} {
			as := c
			if id != own {
				as = c.ForTenant("other").ForTenant(id)
			}
			if _, err := as.Submit(t.Context(), Job{Operation: "op"}); err != nil {
				t.Error(err)
			}
			if _, _, err := as.Cancel(t.Context(), "job_1"); err != nil {
				t.Error(err)
			}
			for _, err := range as.List(t.Context(), Filter{PageSize: 100}) {
				if err != nil {
					t.Error(err)
				}
			}
			for _, method := range []string{"SubmitBatch", "CancelJob", "ListJobs"} {
				if _, ok := seen.Load("/fairlead.v1.JobService/" + method + " " + header); !ok {
					t.Errorf("no %s for %q of a client of %q", method, id, own)
				}
			}
		}
		c.Close()
	}
}

func TestForTenantRejects(t *testing.T) {
	c := direct(t, newFakeServer(), Config{})
	for _, id := range []string{"", " acme", "a\nb", "gr\xf6\xdfe"} {
		as := c.ForTenant(id)
		_, submitted := as.Submit(t.Context(), Job{Operation: "op"})
		_, batch := as.SubmitAll(t.Context(), []Job{{Operation: "op"}})
		_, _, cancelled := as.Cancel(t.Context(), "job_1")
		for _, err := range []error{submitted, batch, cancelled} {
			if e := AsError(err); !errors.Is(err, ErrInvalid) || e.Field != "tenant" || e.Unknown {
				t.Errorf("%q: %v", id, err)
			}
		}
	}
	if _, err := New(Config{Addr: "http://127.0.0.1:1", Tenant: " "}); !errors.Is(err, ErrInvalid) {
		t.Errorf("a blank tenant in the configuration: %v", err)
	}
}

// A flooding tenant has one batch in flight, and the others take turns. Batches never mix tenants,
// and idle tenants leave no state.
func TestTenantsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tenants, jobs, atOnce = 40, 5, 4
		s := newFakeServer()
		var mu sync.Mutex
		flying := map[string]int{}
		turn := map[string]int{} // of the first batch
		s.before = func(ctx context.Context, n int, specs []*fairleadv1.JobSpec) error {
			as := partyIn(ctx)
			mu.Lock()
			flying[as]++
			if flying[as] > 1 {
				t.Errorf("%s has %d batches under way", as, flying[as])
			}
			if _, ok := turn[as]; !ok {
				turn[as] = n
			}
			mu.Unlock()
			for _, spec := range specs {
				if spec.GetOperation() != as {
					t.Errorf("a job of %s in a batch of %s", spec.GetOperation(), as)
				}
			}
			time.Sleep(time.Second)
			mu.Lock()
			flying[as]--
			mu.Unlock()
			return nil
		}
		c := direct(t, s, Config{TenantBatchesInFlight: atOnce})
		var wg sync.WaitGroup
		submit := func(id string) {
			wg.Go(func() {
				if _, err := c.ForTenant(id).Submit(t.Context(), Job{Operation: id}); err != nil {
					t.Error(err)
				}
			})
		}
		for range 20 * batchJobsMax {
			submit("loud")
		}
		synctest.Wait()
		for i := range tenants {
			for range jobs {
				submit(fmt.Sprint("t", i))
			}
		}
		wg.Wait()
		if s.most != atOnce || len(s.order) != 20*batchJobsMax+tenants*jobs {
			t.Errorf("%d batches at once, %d jobs", s.most, len(s.order))
		}
		for i := range tenants {
			// At most two of the noisy tenant's batches go first: the current one, and one in this
			// round.
			if n := turn[fmt.Sprint("t", i)]; n > tenants+2+tenants/atOnce {
				t.Errorf("t%d had its first turn with batch %d", i, n)
			}
		}
		synctest.Wait()
		c.batches.mu.Lock()
		defer c.batches.mu.Unlock()
		if b := c.batches; len(b.queues)+len(b.ready)+len(b.running)+b.inFlight != 0 {
			t.Errorf("left over: %d queues, %d turns, %d in flight",
				len(b.queues), len(b.ready), b.inFlight)
		}
	})
}

// Closing a tenant's client does nothing; closing its parent ends it.
func TestCloseOfTheParent(t *testing.T) {
	c := direct(t, newFakeServer(), Config{})
	as := c.ForTenant("acme")
	as.Close()
	if _, err := as.Submit(t.Context(), Job{Operation: "op"}); err != nil {
		t.Error(err)
	}
	c.Close()
	if _, err := as.Submit(t.Context(), Job{Operation: "op"}); !errors.Is(err, ErrClosed) {
		t.Errorf("after the parent's end: %v", err)
	}
}

func BenchmarkForTenant(b *testing.B) {
	c, err := New(Config{Addr: "http://127.0.0.1:1"})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	b.ReportAllocs()
	for b.Loop() {
		_ = c.ForTenant("auth0|5f7c")
	}
}
