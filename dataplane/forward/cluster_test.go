package forward

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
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

// testCluster is a real gateway and forwarder in front of fake agents. It runs in a synctest
// bubble.
type testCluster struct {
	t       *testing.T
	fwd     *Forwarder
	gateway http.Handler
	dir     fakeDirectory
	mu      sync.Mutex
	table   *route.Table
	changed chan struct{} // closed when the table is replaced
	agents  map[string]*fakeAgent
}

// fakeAgent is an http.RoundTripper that simulates an agent and its failures.
type fakeAgent struct {
	name string

	mu     sync.Mutex
	leads  bool
	leader string // the leader that it reports
	term   uint64
	dead   bool            // cannot be reached
	hung   bool            // accepts probes and requests, but never responds
	slow   bool            // answers probes and holds requests
	lose   bool            // reads a request and breaks the connection
	seen   []*http.Request // the requests that it has served
	probes int
	stream int // the version that it offers
	serve  http.HandlerFunc
}

func (a *fakeAgent) set(change func(a *fakeAgent)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(a)
}

func (a *fakeAgent) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.seen)
}

// RoundTrip implements http.RoundTripper.
func (a *fakeAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	a.mu.Lock()
	probe := r.URL.Path == gateway.PathLeader
	if probe {
		a.probes++
	}
	dead, hung, slow, lose, leads := a.dead, a.hung, a.slow, a.lose, a.leads
	status := gateway.LeaderStatus{
		Name: a.name, Open: true, Leader: a.leads, LeaderName: a.leader, Term: a.term,
		Stream: a.stream,
	}
	serve := a.serve
	a.mu.Unlock()
	w := httptest.NewRecorder()
	switch {
	case dead:
		return nil, errors.New("connection refused")
	case probe && !hung:
		w.WriteHeader(http.StatusOK)
		data, err := json.Marshal(status)
		if err != nil {
			return nil, err
		}
		w.Body = bytes.NewBuffer(data)
		return w.Result(), nil
	}
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	if !hung && !leads {
		w.Header().Set(wire.HeaderNotLeader, "1")
		if status.LeaderName != "" {
			w.Header().Set(wire.HeaderLeader, status.LeaderName)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		return w.Result(), nil
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	switch {
	case lose:
		return nil, io.ErrUnexpectedEOF
	case hung, slow:
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	a.mu.Lock()
	a.seen = append(a.seen, r)
	a.mu.Unlock()
	r.Body = io.NopCloser(bytes.NewReader(body))
	serve(w, r)
	if err := context.Cause(r.Context()); errors.Is(err, errLaneMoved) {
		return nil, err // as a transport would
	}
	return w.Result(), nil
}

// newTestCluster creates each cell with the given number of agents, named a-1, a-2 and so on, and a
// control plane of c-1 and c-2. Each first agent leads in term 1. Cell a has the tenant t-a, whose
// API key is "t-a". The API key "platform" has every permission.
func newTestCluster(t *testing.T, cells map[cell.ID]int, change func(*Config)) *testCluster {
	t.Helper()
	tc := &testCluster{
		t: t, agents: map[string]*fakeAgent{},
		dir: fakeDirectory{"platform": platformKey(cell.Permissions()...)},
	}
	u := route.Update{Index: 1, Reset: true, Complete: true, Control: tc.add("c", 2)}
	for id, n := range cells {
		u.Cells = append(u.Cells, route.Cell{
			Name: id, Phase: route.PhaseOpen, Replicas: tc.add(string(id), n),
		})
		tenant := cell.TenantID("t-" + id)
		u.Lanes = append(u.Lanes, route.Lane{Tenant: tenant, Cell: id, Epoch: 1})
		tc.dir[gateway.Secret(tenant)] = cell.Caller{
			Key: "key-" + string(id), Tenant: tenant, Permissions: []cell.Permission{
				cell.PermissionSubmit, cell.PermissionRead, cell.PermissionWork,
			},
		}
	}
	tc.table, tc.changed = route.NewTable().Apply(u), make(chan struct{})
	cfg := DefaultConfig()
	cfg.Log = quiet()
	cfg.Routes = func() *route.Table {
		tc.mu.Lock()
		defer tc.mu.Unlock()
		return tc.table
	}
	cfg.Changed = func() <-chan struct{} {
		tc.mu.Lock()
		defer tc.mu.Unlock()
		return tc.changed
	}
	cfg.Transport = func(p gateway.Peer) http.RoundTripper {
		tc.mu.Lock()
		defer tc.mu.Unlock()
		return tc.agents[p.Name]
	}
	if change != nil {
		change(&cfg)
	}
	var err error
	if tc.fwd, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	mux, err := gateway.Mux(nil, tc.fwd.Mounts()...)
	if err != nil {
		t.Fatal(err)
	}
	tc.gateway = open(t, tc.dir, func(c *gateway.Config) {
		c.RequestsPerKeyMax = 100_000
	}).Handler(mux)
	return tc
}

func (tc *testCluster) add(prefix string, n int) []route.Replica {
	var out []route.Replica
	for i := 1; i <= n; i++ {
		name := fmt.Sprintf("%s-%d", prefix, i)
		tc.agents[name] = &fakeAgent{
			name: name, leads: i == 1, leader: prefix + "-1", term: 1,
			// a ResponseRecorder never fails
			serve: func(rw http.ResponseWriter, _ *http.Request) {
				_, _ = rw.Write([]byte(`{"jobId":"` + name + `"}`))
			},
		}
		out = append(out, route.Replica{Name: name, Address: name + ":1"})
	}
	return out
}

// lead makes an agent the leader of a later term, and informs its healthy peers.
func (tc *testCluster) lead(name string, term uint64) {
	for _, a := range tc.agents {
		if prefix, _, _ := strings.Cut(a.name, "-"); strings.HasPrefix(name, prefix+"-") {
			a.set(func(a *fakeAgent) {
				if !a.hung && !a.slow || a.name == name {
					a.leads, a.leader, a.term = a.name == name, name, term
				}
			})
		}
	}
}

func (tc *testCluster) update(u route.Update) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	tc.table = tc.table.Apply(u)
	close(tc.changed)
	tc.changed = make(chan struct{})
}

// request returns a request with an API key and an empty JSON body.
func (tc *testCluster) request(
	ctx context.Context, key gateway.Secret, procedure string,
) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, procedure, strings.NewReader(`{}`))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+string(key))
	return r
}

// testResponse is a decoded response.
type testResponse struct {
	status  int
	code    string
	reason  string
	limit   string
	message string
	body    string
	header  http.Header
	took    time.Duration
}

func (tc *testCluster) do(r *http.Request) testResponse {
	began := time.Now()
	rec := httptest.NewRecorder()
	tc.gateway.ServeHTTP(rec, r)
	a := testResponse{
		status: rec.Code, body: rec.Body.String(), header: rec.Header(), took: time.Since(began),
	}
	if rec.Code == http.StatusOK {
		return a
	}
	var e struct {
		Code, Message string
		Details       []struct {
			Type  string
			Debug struct{ Reason, Limit string }
		}
	}
	if err := json.Unmarshal(rec.Body.Bytes(), &e); err != nil {
		tc.t.Errorf("%v in %q", err, a.body)
	}
	a.code, a.message = e.Code, e.Message
	for _, d := range e.Details {
		if d.Type == "fairlead.v1.Rejection" {
			a.reason, a.limit = d.Debug.Reason, d.Debug.Limit
		}
	}
	return a
}

const (
	submit = fairleadv1connect.JobServiceSubmitProcedure
	get    = fairleadv1connect.JobServiceGetJobProcedure
)

// close closes the forwarder and checks that no request has leaked.
func (tc *testCluster) close() {
	tc.fwd.Close()
	synctest.Wait()
	if p := &tc.fwd.waiting; p.requests.Len() != 0 || p.bytes.Len() != 0 {
		tc.t.Errorf("the requests %v with the bytes %v wait at the end", p.requests, p.bytes)
	}
	for id, u := range tc.fwd.upstreams {
		u.mu.Lock()
		if c := u.counts; c.inFlight.Len() != 0 || c.parked != 0 || c.bytes.Len() != 0 {
			tc.t.Errorf("%q counts %+v at the end", id, c)
		}
		for _, r := range u.replicas {
			if len(r.inFlight) != 0 {
				tc.t.Errorf("%s has %d requests at the end", r.Name, len(r.inFlight))
			}
		}
		u.mu.Unlock()
	}
}
