package forward

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/route"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// A tenant's calls go to its cell, a cell's calls to the named cell, and all others to the control
// plane.
func TestTarget(t *testing.T) {
	const lease = fairleadv1connect.WorkerServiceLeaseProcedure
	const status = fairleadv1connect.StatusServiceGetStatusProcedure
	const report = fairleadv1connect.UsageServiceGetUsageProcedure
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 1, "b": 1}, nil)
		defer tc.close()
		for name, c := range map[string]struct {
			key       gateway.Secret
			procedure string
			cell      string
			want      string // the agent, or the reason
		}{
			"job":                      {"t-a", submit, "", "a-1"},
			"job, named elsewhere":     {"t-a", submit, "b", "a-1"},
			"lease of a tenant":        {"t-b", lease, "", "b-1"},
			"lease of a tenant, named": {"t-b", lease, "b", "b-1"},
			"lease of a moved tenant":  {"t-b", lease, "a", "b-1"},
			"report of a stranger":     {"t-b", report, "a", "NOT_ALLOWED"},
			"lease of the platform":    {"platform", lease, "b", "b-1"},
			"status nowhere":           {"platform", status, "", "BAD_FIELD"},
			"lease of no cell":         {"platform", lease, "z", "NOT_FOUND"},
			"status":                   {"platform", status, "a", "a-1"},
			"tenants": {
				"platform", fairleadv1connect.TenantServiceListTenantsProcedure, "a", "c-1",
			},
			"cells": {
				"platform", fairleadv1connect.CellServiceListCellsProcedure, "", "c-1",
			},
			"join": {"", fairleadv1connect.RegistryServiceJoinProcedure, "", "c-1"},
		} {
			r := tc.request(t.Context(), c.key, c.procedure)
			if c.cell != "" {
				r.Header.Set(wire.HeaderCell, c.cell)
			}
			got := tc.do(r)
			if got.status == http.StatusOK && !strings.Contains(got.body, c.want) ||
				got.status != http.StatusOK && got.reason != c.want {
				t.Errorf("%s: %d %s %s", name, got.status, got.reason, got.body)
			}
			if got.reason == "BAD_FIELD" &&
				(!strings.Contains(got.message, wire.HeaderCell) ||
					!strings.Contains(got.message, "a, b")) {
				t.Errorf("%s: %s", name, got.message)
			}
		}
	})
}

// A platform worker that names no cell and is not shared serves the default cell.
func TestLeaseWithoutCell(t *testing.T) {
	for _, cells := range []map[cell.ID]int{{"a": 1}, {"a": 1, "b": 1}} {
		synctest.Test(t, func(t *testing.T) {
			tc := newTestCluster(t, cells, nil)
			defer tc.close()
			tc.agents["a-1"].serve = func(rw http.ResponseWriter, _ *http.Request) {
				rw.Header().Set("Content-Type", "application/proto") // with an empty response
			}

			lease := tc.request(t.Context(), "platform", fairleadv1connect.WorkerServiceLeaseProcedure)
			if got := tc.do(lease); got.status != http.StatusOK || tc.agents["a-1"].count() != 1 {
				t.Errorf("with %d cells: %d %s", len(cells), got.status, got.body)
			}
		})
	}
}

// Internal headers are removed from requests and responses. The gateway forwards the caller's
// identity, but not the API key.
func TestHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 1}, nil)
		defer tc.close()
		tc.agents["a-1"].serve = func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set("Fairlead-Secret", "x")
			rw.Header().Set("Connection", "X-Hop")
			rw.Header().Set("X-Hop", "x")
			rw.Header().Set("X-Kept", "x")
			_, _ = rw.Write([]byte(`{}`)) // a ResponseRecorder never fails
		}
		r := tc.request(t.Context(), "t-a", submit)
		for name, value := range map[string]string{
			wire.HeaderCaller: "spoofed", wire.HeaderNotLeader: "1", wire.HeaderLeader: "x",
			wire.HeaderCell: "a", wire.HeaderEpochs: "9,9", wire.HeaderLaneForwarded: "1",
			"Fairlead-Anything": "x",
			"Connection":        "X-Hop, close", "X-Hop": "x", "Keep-Alive": "1",
			"Proxy-Authorization": "x", "Te": "trailers", "Upgrade": "x",
			"Cookie": "x", "X-Kept": "x", "Traceparent": "x",
		} {
			r.Header.Set(name, value)
		}
		r.Header["fairlead-lower"] = []string{"x"}
		got := tc.do(r)
		if got.status != http.StatusOK || got.header.Get("X-Kept") != "x" ||
			got.header.Get("X-Hop") != "" || got.header.Get("Fairlead-Secret") != "" {
			t.Errorf("%d %v", got.status, got.header)
		}
		in := tc.agents["a-1"].seen[0].Header
		c, err := wire.DecodeCaller(in.Get(wire.HeaderCaller))
		if err != nil || c.Key != "key-a" || c.Tenant != "t-a" ||
			!slices.Equal(c.Permissions, tc.dir["t-a"].Permissions) {
			t.Errorf("%v, %v", c, err)
		}
		for name := range in {
			if strings.HasPrefix(strings.ToLower(name), "fairlead-") && name != wire.HeaderCaller &&
				name != wire.HeaderEpochs {
				t.Errorf("the header %s was forwarded", name)
			}
		}
		if got := in.Get(wire.HeaderEpochs); got != "1,1" {
			t.Errorf("the epochs that are known: %q", got)
		}
		for _, name := range []string{
			"Authorization", "Cookie", "Connection", "X-Hop", "Keep-Alive", "Proxy-Authorization",
			"Upgrade",
		} {
			if in.Get(name) != "" {
				t.Errorf("the header %s was forwarded", name)
			}
		}
		if in.Get("X-Kept") != "x" || in.Get("Traceparent") != "x" || in.Get("Te") != "trailers" {
			t.Errorf("%v", in)
		}
		// An anonymous request cannot supply its own caller either.
		r = tc.request(t.Context(), "", fairleadv1connect.RegistryServiceJoinProcedure)
		r.Header.Set(wire.HeaderCaller, "spoofed")
		tc.do(r)
		if in := tc.agents["c-1"].seen[0].Header; in.Get(wire.HeaderCaller) != "" {
			t.Errorf("%v", in)
		}
	})
}

// A request that was not applied is retried at the leader that the agent names, or at one found by
// probing.
func TestFindsTheLeader(t *testing.T) {
	for name, prepare := range map[string]func(tc *testCluster){
		"named": func(tc *testCluster) { tc.lead("a-3", 2) },
		"not named": func(tc *testCluster) {
			tc.lead("a-3", 2)
			tc.agents["a-1"].leader = ""
			tc.agents["a-2"].leader = ""
		},
		"named wrongly": func(tc *testCluster) {
			tc.lead("a-3", 2)
			tc.agents["a-1"].leader = "a-2"
			tc.agents["a-2"].leader = "a-1"
		},
		"named one that is not": func(tc *testCluster) {
			tc.lead("a-3", 2)
			tc.agents["a-1"].leader = "z-9"
		},
		"the leader died": func(tc *testCluster) {
			tc.agents["a-1"].dead = true
			tc.lead("a-2", 2)
		},
		"all but the leader died": func(tc *testCluster) {
			tc.lead("a-2", 2)
			tc.agents["a-1"].dead = true
			tc.agents["a-3"].dead = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc := newTestCluster(t, map[cell.ID]int{"a": 3}, nil)
				defer tc.close()
				prepare(tc)
				for range 3 {
					if got := tc.do(tc.request(t.Context(), "t-a",
						submit)); got.status != http.StatusOK || got.took > 2*time.Second {
						t.Errorf("%d after %v: %s", got.status, got.took, got.body)
					}
				}
			})
		})
	}
}

// A request waits for an election up to a limit. Then it is rejected as not applied, with a retry
// time.
func TestRequestWaitsForElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 3}, nil)
		defer tc.close()
		for _, name := range []string{"a-1", "a-2", "a-3"} {
			tc.agents[name].set(func(a *fakeAgent) { a.leads, a.leader = false, "" })
		}
		time.AfterFunc(3*time.Second, func() { tc.lead("a-2", 5) })
		if got := tc.do(tc.request(t.Context(), "t-a", submit)); got.status != http.StatusOK ||
			got.took < 3*time.Second || got.took > 4*time.Second {
			t.Errorf("after an election: %d after %v: %s", got.status, got.took, got.body)
		}
		tc.agents["a-2"].set(func(a *fakeAgent) { a.leads, a.leader = false, "" })
		got := tc.do(tc.request(t.Context(), "t-a", submit))
		if got.code != "unavailable" || got.reason != "NOT_APPLIED" || got.took < 5*time.Second ||
			got.took > 6*time.Second ||
			got.header.Get("Retry-After") == "" || !strings.Contains(got.message, "cell a") {
			t.Errorf("without one: %+v", got)
		}
		// The caller's own deadline comes first.
		for header, value := range map[string]string{
			"Connect-Timeout-Ms": "1500", "Grpc-Timeout": "1500m",
		} {
			r := tc.request(t.Context(), "t-a", submit)
			r.Header.Set(header, value)
			if got := tc.do(r); got.code != "deadline_exceeded" || got.reason != "NOT_APPLIED" ||
				got.took != 1500*time.Millisecond {
				t.Errorf("%s: %+v", header, got)
			}
		}
		// During an election, agents get only probes, and not a call for each waiting request.
		before := tc.agents["a-3"].count()
		var wg sync.WaitGroup
		for range 500 {
			wg.Go(func() { tc.do(tc.request(t.Context(), "t-a", submit)) })
		}
		wg.Wait()
		if tc.agents["a-3"].count() != before {
			t.Error("a follower served a request")
		}
	})
}

// A call with an unknown outcome is retried only if it is read-only.
func TestConnectionLostAfterSending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 2}, nil)
		defer tc.close()
		tc.do(tc.request(t.Context(), "t-a", submit)) // the gateway now knows the leader
		tc.agents["a-1"].set(func(a *fakeAgent) { a.lose = true })
		got := tc.do(tc.request(t.Context(), "t-a", submit))
		if got.code != "unavailable" || got.reason != "OUTCOME_UNKNOWN" ||
			got.header.Get("Retry-After") == "" || !strings.Contains(got.message, "a-1") {
			t.Errorf("a submission: %+v", got)
		}
		if n := tc.agents["a-2"].count(); n != 0 {
			t.Errorf("the call was retried: %d", n)
		}
		time.AfterFunc(time.Second, func() { tc.lead("a-2", 2) })
		if got := tc.do(tc.request(t.Context(), "t-a", get)); got.status != http.StatusOK {
			t.Errorf("a look: %+v", got)
		}
	})
}

// A request to a hung leader is abandoned as soon as the gateway learns that it no longer leads.
func TestHungLeader(t *testing.T) {
	t.Run("another leads", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			tc := newTestCluster(t, map[cell.ID]int{"a": 3}, nil)
			defer tc.close()
			tc.do(tc.request(t.Context(), "t-a", submit))
			// The agent responds to probes and still considers itself the leader.
			tc.agents["a-1"].set(func(a *fakeAgent) { a.slow = true })
			time.AfterFunc(20*time.Second, func() { tc.lead("a-2", 2) })
			got := tc.do(tc.request(t.Context(), "t-a", submit))
			if got.reason != "OUTCOME_UNKNOWN" || got.took < 20*time.Second ||
				got.took > 25*time.Second {
				t.Errorf("%+v", got)
			}
			if got := tc.do(tc.request(t.Context(), "t-a", submit)); got.status != http.StatusOK ||
				!strings.Contains(got.body, "a-2") || got.took != 0 {
				t.Errorf("the next: %+v", got)
			}
		})
	})
	t.Run("probes fail", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			tc := newTestCluster(t, map[cell.ID]int{"a": 3}, nil)
			defer tc.close()
			tc.do(tc.request(t.Context(), "t-a", submit))
			tc.agents["a-1"].set(func(a *fakeAgent) { a.slow = true })
			time.AfterFunc(20*time.Second, func() {
				tc.agents["a-1"].set(func(a *fakeAgent) { a.hung = true })
			})
			got := tc.do(tc.request(t.Context(), "t-a", submit))
			if got.reason != "OUTCOME_UNKNOWN" || got.took < 22*time.Second ||
				got.took > 24*time.Second {
				t.Errorf("%+v", got)
			}
			// There is no leader, and the hung agent does not get the next request.
			if got := tc.do(tc.request(t.Context(), "t-a", submit)); got.reason != "NOT_APPLIED" ||
				got.took > 6*time.Second {
				t.Errorf("the next: %+v", got)
			}
			tc.lead("a-3", 2)
			if got := tc.do(tc.request(t.Context(), "t-a", submit)); got.status != http.StatusOK ||
				got.took > time.Second {
				t.Errorf("with another: %+v", got)
			}
			tc.agents["a-1"].set(func(a *fakeAgent) { a.hung, a.slow = false, false })
			tc.lead("a-1", 3)
			time.Sleep(2 * time.Second)
			if got := tc.do(tc.request(t.Context(), "t-a", submit)); got.status != http.StatusOK ||
				!strings.Contains(got.body, "a-1") {
				t.Errorf("back: %+v", got)
			}
		})
	})
	t.Run("nothing else is known", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			tc := newTestCluster(t, map[cell.ID]int{"a": 3}, nil)
			defer tc.close()
			tc.do(tc.request(t.Context(), "t-a", submit))
			tc.agents["a-1"].set(func(a *fakeAgent) { a.slow = true })
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			rec := httptest.NewRecorder()
			began := time.Now()
			tc.gateway.ServeHTTP(rec, tc.request(ctx, "t-a", submit))
			if time.Since(began) != 10*time.Minute {
				t.Errorf("given up after %v: %s", time.Since(began), rec.Body)
			}
		})
	})
	t.Run("a single failed probe", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			tc := newTestCluster(t, map[cell.ID]int{"a": 1}, nil)
			defer tc.close()
			tc.agents["a-1"].set(func(a *fakeAgent) {
				a.serve = func(rw http.ResponseWriter, _ *http.Request) {
					time.Sleep(time.Minute)
					_, _ = rw.Write([]byte(`{}`)) // a ResponseRecorder never fails
				}
			})
			for i := range 5 {
				time.AfterFunc(time.Duration(10*i+3)*time.Second, func() {
					tc.agents["a-1"].set(func(a *fakeAgent) { a.hung = true })
				})
				time.AfterFunc(time.Duration(10*i+4)*time.Second+200*time.Millisecond, func() {
					tc.agents["a-1"].set(func(a *fakeAgent) { a.hung = false })
				})
			}
			if got := tc.do(tc.request(t.Context(), "t-a", submit)); got.status != http.StatusOK {
				t.Errorf("%+v", got)
			}
		})
	})
}

// The gateway lets a healthy deposed leader finish its requests.
func TestDeposedLeaderFinishesRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 3}, nil)
		defer tc.close()
		tc.agents["a-1"].set(func(a *fakeAgent) {
			a.serve = func(rw http.ResponseWriter, _ *http.Request) {
				tc.lead("a-2", 2)
				time.Sleep(250 * time.Millisecond)
				_, _ = rw.Write([]byte(`{"jobId":"mine"}`)) // a ResponseRecorder never fails
			}
		})
		time.Sleep(time.Hour)
		got := tc.do(tc.request(t.Context(), "t-a", submit))
		if !strings.Contains(got.body, "mine") {
			t.Errorf("%+v", got)
		}
	})
}

// A hung cell affects only its own tenants. Other requests are served immediately, and the limits
// hold.
func TestHungCellDoesNotAffectOthers(t *testing.T) {
	const hanging = 2000
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 3, "b": 3}, func(c *Config) {
			c.InFlightPerCellMax, c.InFlightPerTenantMax = hanging, hanging
		})
		defer tc.close()
		for _, name := range []string{"a-1", "a-2", "a-3"} {
			tc.agents[name].set(func(a *fakeAgent) { a.slow, a.leads = true, true })
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range hanging {
			wg.Go(func() {
				tc.gateway.ServeHTTP(httptest.NewRecorder(), tc.request(ctx, "t-a", submit))
			})
		}
		synctest.Wait()
		for range 200 {
			if got := tc.do(tc.request(t.Context(), "t-b", submit)); got.status != http.StatusOK ||
				got.took != 0 {
				t.Fatalf("%+v", got)
			}
			if got := tc.do(tc.request(t.Context(), "platform",
				fairleadv1connect.CellServiceListCellsProcedure)); got.status != http.StatusOK ||
				got.took != 0 {
				t.Fatalf("control: %+v", got)
			}
		}
		got := tc.do(tc.request(t.Context(), "t-a", submit))
		if got.status != http.StatusTooManyRequests || got.limit != LimitInFlightPerTenant {
			t.Errorf("a request above the tenant's limit: %+v", got)
		}
		other := tc.request(t.Context(), "platform",
			fairleadv1connect.StatusServiceGetStatusProcedure)
		other.Header.Set(wire.HeaderCell, "a")
		got = tc.do(other)
		if got.status != http.StatusServiceUnavailable || got.reason != "CELL_OVERLOADED" ||
			got.limit != LimitInFlightPerCell || got.took != 0 ||
			got.header.Get("Retry-After") == "" {
			t.Errorf("one too many: %+v", got)
		}
		cancel()
		wg.Wait()
	})
}

// One tenant cannot use a cell's whole limit, and waiting requests have a separate limit.
func TestBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 1}, func(c *Config) {
			c.InFlightPerTenantMax = 5
			c.ParkedPerCellMax = 3
			c.BytesPerCellMax = gateway.RequestBytesMax
		})
		defer tc.close()
		tc.dir["t-x"] = cell.Caller{
			Key: "key-x", Tenant: "t-x", Permissions: []cell.Permission{cell.PermissionSubmit},
		}
		tc.update(route.Update{Index: 2, Lanes: []route.Lane{{Tenant: "t-x", Cell: "a", Epoch: 1}}})
		tc.do(tc.request(t.Context(), "t-a", submit))
		tc.agents["a-1"].set(func(a *fakeAgent) { a.slow = true })
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				tc.gateway.ServeHTTP(httptest.NewRecorder(), tc.request(ctx, "t-a", submit))
			})
		}
		synctest.Wait()
		got := tc.do(tc.request(t.Context(), "t-a", submit))
		if got.status != http.StatusTooManyRequests || got.limit != LimitInFlightPerTenant {
			t.Errorf("its sixth: %+v", got)
		}
		big := tc.request(t.Context(), "t-x", submit)
		big.Body = io.NopCloser(bytes.NewReader(make([]byte, gateway.RequestBytesMax-100)))
		if got := tc.do(big); got.reason != "CELL_OVERLOADED" || got.limit != LimitBytesPerCell {
			t.Errorf("a request over the cell's byte limit: %+v", got)
		}
		cancel()
		wg.Wait()
		tc.agents["a-1"].set(func(a *fakeAgent) { a.slow, a.dead = false, true })
		ctx, cancel = context.WithCancel(t.Context())
		for range 3 {
			wg.Go(func() {
				tc.gateway.ServeHTTP(httptest.NewRecorder(), tc.request(ctx, "t-a", submit))
			})
		}
		synctest.Wait()
		if got := tc.do(tc.request(t.Context(), "t-x", submit)); got.reason != "CELL_OVERLOADED" ||
			got.limit != LimitParkedPerCell || got.took > time.Second {
			t.Errorf("a fourth waiting request: %+v", got)
		}
		cancel()
		wg.Wait()
	})
}

// Only an operator can bring back a held tenant or one in an abandoned cell, so nothing waits.
func TestHeldTenantIsRejectedAtOnce(t *testing.T) {
	for _, home := range []cell.ID{"", "abandoned"} {
		synctest.Test(t, func(t *testing.T) {
			tc := newTestCluster(t, map[cell.ID]int{"a": 1}, nil)
			defer tc.close()
			tc.update(route.Update{
				Index: 2, Lanes: []route.Lane{{Tenant: "t-a", Cell: home, Epoch: 9}},
			})
			got := tc.do(tc.request(t.Context(), "t-a", submit))
			if got.reason != "TENANT_HELD" || got.code != "unavailable" || got.took > time.Second {
				t.Errorf("in cell %q: %+v", home, got)
			}
		})
	}
}

// A request waits for an unplaced tenant, which may have just been created. Then the error explains
// that it has no cell.
func TestUnplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 1}, nil)
		defer tc.close()
		tc.dir["new"] = cell.Caller{
			Key: "key-n", Tenant: "new", Permissions: []cell.Permission{cell.PermissionSubmit},
		}
		got := tc.do(tc.request(t.Context(), "new", submit))
		if got.reason != "UNPLACED" || got.code != "unavailable" || got.took < 5*time.Second ||
			got.took > 6*time.Second {
			t.Errorf("%+v", got)
		}
		time.AfterFunc(time.Second, func() {
			tc.update(route.Update{
				Index: 2, Lanes: []route.Lane{{Tenant: "new", Cell: "a", Epoch: 1}},
			})
		})
		if got := tc.do(tc.request(t.Context(), "new", submit)); got.status != http.StatusOK ||
			got.took > 2*time.Second {
			t.Errorf("%+v", got)
		}
	})
}

// The gateway follows a tenant to a new cell, and an agent to a new address.
func TestFollowsRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 1, "b": 1}, nil)
		defer tc.close()
		tc.do(tc.request(t.Context(), "t-a", submit))
		tc.update(route.Update{Index: 2, Lanes: []route.Lane{{Tenant: "t-a", Cell: "b", Epoch: 2}}})
		got := tc.do(tc.request(t.Context(), "t-a", submit))
		if !strings.Contains(got.body, "b-1") {
			t.Errorf("%+v", got)
		}
		tc.mu.Lock()
		tc.agents["b-2"] = &fakeAgent{
			name: "b-2", leads: true, term: 2, serve: tc.agents["b-1"].serve,
		}
		tc.mu.Unlock()
		tc.update(route.Update{
			Index: 3, Cells: []route.Cell{
				{
					Name: "b", Phase: route.PhaseOpen,
					Replicas: []route.Replica{{Name: "b-2", Address: "x:1"}},
				},
			},
		})
		if got := tc.do(tc.request(t.Context(), "t-a", submit)); got.status != http.StatusOK ||
			tc.agents["b-2"].count() != 1 {
			t.Errorf("%+v", got)
		}
		tc.fwd.mu.Lock()
		u := tc.fwd.upstreams["b"]
		tc.fwd.mu.Unlock()
		u.mu.Lock()
		defer u.mu.Unlock()
		if len(u.replicas) != 1 {
			t.Errorf("%d agents of b", len(u.replicas))
		}
	})
}

// A cell without requests is not probed.
func TestIdleIsNotProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 3}, nil)
		defer tc.close()
		tc.do(tc.request(t.Context(), "t-a", submit))
		time.Sleep(time.Minute)
		a := tc.agents["a-1"]
		a.mu.Lock()
		before := a.probes
		a.mu.Unlock()
		time.Sleep(time.Hour)
		a.mu.Lock()
		defer a.mu.Unlock()
		if before == 0 || a.probes != before {
			t.Errorf("%d probes, and %d in an idle hour", before, a.probes-before)
		}
	})
}

func TestForwardConfigNamesEveryFault(t *testing.T) {
	_, err := New(Config{ProbeSilence: -1})
	for _, field := range []string{
		"Routes", "Transport", "InFlightPerCellMax", "InFlightPerTenantMax", "ParkedPerCellMax",
		"ParkMax", "ProbeEvery", "BytesPerCellMax", "ProbeSilence",
		"WaitingMax", "WaitingPerTenantMax", "WaitingBytesPerTenantMax",
	} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%v does not name %s", err, field)
		}
	}
}
