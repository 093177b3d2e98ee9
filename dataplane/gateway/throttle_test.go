package gateway

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// throttledGateway is a gateway in front of a cell that accepts only the idempotency key "old". It
// rejects other jobs as rate limited, with a retry time of half a second.
type throttledGateway struct {
	t       *testing.T
	handler http.Handler
	cell    http.HandlerFunc
	rates   *Rates
	terms   tenancy.Terms
	asked   atomic.Int64
}

func newThrottledGateway(t *testing.T) *throttledGateway {
	d := &throttledGateway{t: t}
	d.rates, _ = NewRates(RequestRateMax, RequestRateMax, func(cell.TenantID) tenancy.Terms {
		return d.terms
	})
	other := tenantKey(cell.PermissionSubmit)
	other.Tenant = "globex"
	keys := fakeDirectory{"acme": tenantKey(cell.PermissionSubmit), "globex": other}
	g := open(t, keys, func(c *Config) { c.Rates = d.rates })
	d.cell = func(w http.ResponseWriter, r *http.Request) {
		d.asked.Add(1)
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "slow") {
			time.Sleep(time.Second)
		} else if !strings.Contains(string(body), "old") {
			w.Header().Set(wire.HeaderRefusal, "1;500000000")
			http.Error(w, "over the rate", http.StatusTooManyRequests)
		}
	}
	d.handler = g.Handler(d.cell)
	return d
}

// submit returns the status of the response, and how long it took.
func (d *throttledGateway) submit(tenant, job string, header ...string) (int, time.Duration) {
	r := httptest.NewRequestWithContext(d.t.Context(), http.MethodPost,
		fairleadv1connect.JobServiceSubmitProcedure, strings.NewReader(`{"job":{`+job+`}}`))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+tenant)
	if len(header) > 0 {
		r.Header.Set(header[0], header[1])
	}
	w, began := httptest.NewRecorder(), time.Now()
	d.handler.ServeHTTP(w, r)
	if w.Header().Get(wire.HeaderRefusal) != "" || w.Code != http.StatusOK && w.Body.Len() == 0 {
		d.t.Errorf("answered %d, %v, %q", w.Code, w.Header(), w.Body)
	}
	return w.Code, time.Since(began)
}

// hits returns the rejection counts that the next call carries to the cell.
func (d *throttledGateway) hits() map[string]int64 {
	h, got, inCell := http.Header{}, map[string]int64{}, &Rates{}
	inCell.CountHits(func(_ cell.TenantID, limit string, _ bool, n int64) { got[limit] += n })
	d.rates.SendHits("acme", h)
	inCell.receiveHits("acme", h)
	return got
}

func TestRepeatedRejectionsAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, end := newThrottledGateway(t), time.Now().Add(4*time.Second)
		var refusals atomic.Int64
		var callers sync.WaitGroup
		for range 64 {
			callers.Go(func() {
				for time.Now().Before(end) && refusals.Add(1) < 5000 {
					d.submit("acme", "")
				}
			})
		}
		time.Sleep(2 * time.Second)
		if code, took := d.submit("acme", `"idempotencyKey":"old"`); code != 200 || took > 0 {
			t.Errorf("an accepted job: status %d after %v", code, took)
		}
		if _, took := d.submit("globex", ""); took > 0 {
			t.Errorf("another tenant's rejection took %v", took)
		}
		_, took := d.submit("acme", "", "Connect-Timeout-Ms", "100")
		if took != 50*time.Millisecond {
			t.Errorf("a caller that waits for 100 ms was held for %v", took)
		}
		callers.Wait()
		if n, due := refusals.Load(), (4+rejectionBurst)*RefusalRateDefault; n < due || n > due+64 {
			t.Errorf("%d rejections, want %d and one for each caller", n, due)
		}
	})
}

func TestEarlyRejectionOnlyRepeatsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newThrottledGateway(t)
		want := func(early bool, tenant, job string) {
			t.Helper()
			before := d.asked.Load()
			code, _ := d.submit(tenant, job)
			if (d.asked.Load() == before) != early || early && code != 429 {
				t.Fatalf("%s of %s: %d, want early: %v", job, tenant, code, early)
			}
		}
		for range cacheAfter + 1 {
			want(false, "acme", "")
		}
		want(true, "acme", `"operation":"another"`)
		want(false, "globex", "")
		want(false, "acme", `"class":2`)
		want(false, "acme", `"idempotencyKey":"new"`)
		want(true, "acme", `"idempotencyKey":"new"`)
		for _, name := range []string{"idempotencyKey", "idempotency_key", `\u0069dempotencyKey`} {
			want(false, "acme", `"`+name+`":"old"`)
		}
		time.Sleep(500 * time.Millisecond)
		want(false, "acme", "")
		want(true, "acme", "")
		d.terms.Set(tenancy.TermSubmitRate, 1000)
		want(false, "acme", "")
		got := d.hits()
		if !maps.Equal(got, map[string]int64{"submit_rate": 3}) || len(d.hits()) > 0 {
			t.Errorf("the cell received %v", got)
		}
	})
}

// The cell's endpoint looks up the idempotency key, and tells the gateway how long the rejection
// stays valid.
func TestCellEndpointRejectsNewKeysEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newThrottledGateway(t)
		d.rates.AskAboutKeys(func(_ cell.TenantID, key string) bool { return key != "old" })
		gw, err := AgentEndpoint(AgentEndpointConfig{Peer: fakePeer, Rates: d.rates}, d.cell)
		if err != nil {
			t.Fatal(err)
		}
		want := func(key string, status int, asked int64, refusal string) {
			t.Helper()
			body := strings.NewReader(`{"job":{"idempotencyKey":"` + key + `"}}`)
			w := httptest.NewRecorder()
			gw.ServeHTTP(w, agentRequest(t, wire.RoleGateway, submit,
				new(tenantKey(cell.PermissionSubmit)), body))
			got, n := w.Result().Header.Get(wire.HeaderRefusal), d.asked.Swap(0)
			if w.Code != status || n != asked || got != refusal {
				t.Fatalf("key %s: %d with %q, after %d calls of the cell", key, w.Code, got, n)
			}
		}
		for i := range cacheAfter + 1 {
			want(fmt.Sprint(i), 429, 1, "1;500000000")
		}
		time.Sleep(200 * time.Millisecond)
		want("another", 429, 0, "1;300000000")
		want("old", 200, 1, "")
		// The fake cell cannot decode JSON, but the call reached it.
		want(`\u006fld`, 429, 1, "1;500000000")
		time.Sleep(300 * time.Millisecond)
		want("later", 429, 1, "1;500000000")
	})
}

func TestCallsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newThrottledGateway(t)
		d.terms.Set(tenancy.TermCallsInFlightMax, 5)
		var observed atomic.Int64
		d.rates.CountHits(func(_ cell.TenantID, _ string, only bool, n int64) {
			if only {
				observed.Add(n)
			}
		})
		for _, want := range []int64{5, 5, 64} {
			if want == 64 {
				d.terms.Set(tenancy.TermObserve, 1<<tenancy.LimitCallsInFlight)
			}
			var callers sync.WaitGroup
			for range 64 {
				callers.Go(func() { d.submit("acme", `"operation":"slow"`) })
			}
			callers.Wait()
			if got := d.asked.Swap(0); got != want {
				t.Errorf("%d calls were admitted, want %d", got, want)
			}
		}
		if observed.Load() != 59 {
			t.Errorf("%d calls were observed, want 59", observed.Load())
		}
	})
}

// A delayed rejection is complete in every protocol, including gRPC's trailers.
func TestHeldRejectionInEveryProtocol(t *testing.T) {
	g := open(t, fakeDirectory{"k": tenantKey(cell.PermissionSubmit)}, nil)
	s := serveJobs(t, g,
		func(ctx context.Context, _ *fairleadv1.SubmitRequest) (*fairleadv1.SubmitResponse, error) {
			info, _ := connect.CallInfoForHandlerContext(ctx)
			info.ResponseHeader().Set(wire.HeaderRefusal, fmt.Sprintf("1;%d", time.Second))
			return nil, rejectCalls(2, 1)
		})
	protocols := []connect.ClientOption{
		connect.WithGRPC(), connect.WithGRPCWeb(), connect.WithProtoJSON(),
		connect.WithClientOptions(),
	}
	for i := range cacheAfter + 3*len(protocols) {
		c := fairleadv1connect.NewJobServiceClient(s.Client(), s.URL, withKey("k"), protocols[i%4])
		_, err := c.Submit(t.Context(), &fairleadv1.SubmitRequest{Job: &fairleadv1.JobSpec{}})
		if connect.CodeOf(err) != connect.CodeResourceExhausted ||
			rejection.From(err).GetBound() != 1 {
			t.Fatalf("call %d: %v", i, err)
		}
	}
}

func FuzzStormDecoders(f *testing.F) {
	f.Add(`{"job":{"idempotency_key":"k","class":"CLASS_BATCH"}}`)
	f.Add("1;500")
	f.Add("submit_rate=3&quota=-1")
	f.Fuzz(func(t *testing.T, text string) {
		var m fairleadv1.SubmitRequest
		_, key, ok := classAndKey([]byte(text), true)
		if ok && protojson.Unmarshal([]byte(text), &m) == nil &&
			m.GetJob().GetIdempotencyKey() != key {
			t.Errorf("the key was read as %q", key)
		}
		if jobs, certain := parseRefusal(text); jobs < 0 || certain < 0 || certain > cacheAgeMax {
			t.Errorf("%d jobs for %v", jobs, certain)
		}
		r := &Rates{count: func(_ cell.TenantID, limit string, _ bool, n int64) {
			if n < 1 {
				t.Errorf("%d hits of %s", n, limit)
			}
		}}
		r.receiveHits("acme", http.Header{wire.HeaderHits: {text}})
	})
}
