package gateway

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/access"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

type peerKey struct{}

// fakePeer reads the peer that a test has put into the context in place of a certificate.
func fakePeer(r *http.Request) (Peer, bool) {
	p, ok := r.Context().Value(peerKey{}).(Peer)
	return p, ok
}

// agentRequest returns a request that an agent with this role forwards for a caller.
func agentRequest(
	t *testing.T, role, procedure string, caller *cell.Caller, body io.Reader,
) *http.Request {
	t.Helper()
	ctx := t.Context()
	if role != "" {
		ctx = context.WithValue(ctx, peerKey{}, Peer{ClusterID: "c", Role: role, Name: role + "-1"})
	}
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, procedure, body)
	r.Header.Set("Content-Type", "application/json")
	if caller != nil {
		text, err := wire.EncodeCaller(*caller)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set(wire.HeaderCaller, text)
	}
	return r
}

// Every procedure is called by every role, with and without a caller. Only gateways may forward
// callers, and each internal service allows specific roles.
func TestAgentEndpointMatrix(t *testing.T) {
	all := platformKey(cell.Permissions()...)
	tenant := tenantKey(cell.Permissions()...)
	// the roles that may call each service, listed independently of the code under test
	roles := map[string][]string{
		"Join": {"control", "gateway"}, "Bootstrap": {"control"},
		"Register": {"control", "cell", "gateway"}, "WatchRoutes": {"control", "gateway"},
		"FindTenant": {"control", "gateway"}, "RecordAccess": {"control", "gateway"},
		"ShareSignOuts": {"control", "gateway"}, "Dump": {"control", "gateway"},
		"WatchBids": {"control", "gateway"}, "TakeTurn": {"control", "gateway"},
		"GetLedger": {"control"}, "ListHours": {"control"}, "ReadHour": {"control"},
		"OpenLog": {"control"}, "GetLog": {"control"}, "ChangePeer": {"control"},
		"Lead": {"control"}, "Save": {"control"},
		"ListLanes": {"control"}, "RecoverLog": {"control"}, "MeasureOrganizations": {"control"},
		"RenewCertificate": {"control", "cell", "gateway"},
		"CountRejections":  {"control", "gateway"},
		"Configure":        {"control"}, "MeasureDemand": {"control"},
		"ExplainTenancy": {"control"}, "CheckFirstWork": {"control"},
		"ShareBudgets": {"control"}, "leader": {"control", "cell", "gateway"},
		"GetLanes": {"control"}, "StageLane": {"control"}, "TrackLane": {"control"},
		"ExportLane": {"control"}, "ImportLane": {"control"},
		"SetLaneMode": {"control"}, "DigestLane": {"control"}, "WipeLane": {"control"},
		"ProveLane":   {"control"},
		"CloseTenant": {"control"}, "WipeTenant": {"control"}, "PurgeLog": {"control"},
	}
	var reached *http.Request
	h, err := AgentEndpoint(AgentEndpointConfig{Peer: fakePeer},
		http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { reached = r }))
	if err != nil {
		t.Fatal(err)
	}
	procedures, rules := slices.Sorted(maps.Keys(permissions)), access.Rules(t)
	for _, procedure := range append(procedures, PathLeader, "/fairlead.v1.Other/Method", "/") {
		method := procedure[strings.LastIndexByte(procedure, '/')+1:]
		own, internal := roles[method]
		for _, role := range []string{"", "control", "cell", "gateway", "stranger"} {
			for name, caller := range map[string]*cell.Caller{
				"nobody": nil, "platform": &all, "tenant": &tenant,
			} {
				gw := role == "control" || role == "gateway"
				want := internal && slices.Contains(own, role)
				if _, ok := permissions[procedure]; ok && !internal &&
					strings.HasPrefix(procedure, "/fairlead.") {
					want = gw && caller != nil && rules[procedure].Answer(caller, "", nil) == 0
				}
				reached = nil
				var body io.Reader = strings.NewReader("{}")
				if !want {
					body = unreadableBody{t}
				}
				w := httptest.NewRecorder()
				h.ServeHTTP(w, agentRequest(t, role, procedure, caller, body))
				if (reached != nil) != want {
					t.Errorf("%s by role %q for %s: reached %v, want %v: %s",
						procedure, role, name, reached != nil, want, w.Body)
					continue
				}
				if reached == nil {
					continue
				}
				c, ok := CallerFrom(reached.Context())
				if ok == internal ||
					ok && (c.Key != caller.Key || c.Tenant != caller.Tenant ||
						!slices.Equal(c.Permissions, caller.Permissions)) {
					t.Errorf("%s by role %q for %s: the handler saw %v, %v",
						procedure, role, name, c, ok)
				}
				if reached.Header.Get(wire.HeaderCaller) != "" {
					t.Errorf("%s: the header is still there", procedure)
				}
			}
		}
	}
}

// A malformed caller header is rejected for every role.
func TestAgentEndpointBadCaller(t *testing.T) {
	h, err := AgentEndpoint(AgentEndpointConfig{Peer: fakePeer},
		http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			t.Error("the request reached the handler")
		}))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "x", "e30", "bnVsbA", "!!", strings.Repeat("A", 1000)} {
		r := agentRequest(t, wire.RoleGateway, submit, nil, unreadableBody{t})
		r.Header.Set(wire.HeaderCaller, text)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code != http.StatusUnauthorized {
			t.Errorf("%q: %d %s", text, w.Code, w.Body)
		}
	}
	if _, err := AgentEndpoint(AgentEndpointConfig{}, h); err == nil {
		t.Error("AgentEndpoint without a way to know peers")
	}
}

// A follower rejects a call before reading its body, and names the leader. It still serves calls
// that need no leader.
func TestNotLeader(t *testing.T) {
	all := tenantKey(cell.Permissions()...)
	leads, leader := false, ""
	reached := false
	h, err := AgentEndpoint(AgentEndpointConfig{
		Peer: fakePeer, Leads: func() (bool, string) { return leads, leader },
	},
		http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached = true }))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"", "a-2"} {
		leader = name
		for procedure, caller := range map[string]*cell.Caller{
			submit: &all, get: &all, fairleadv1connect.TenancyServiceConfigureProcedure: nil,
			fairleadv1connect.RegistryServiceRegisterProcedure:  nil,
			fairleadv1connect.ReplicaServiceChangePeerProcedure: nil,
		} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, agentRequest(t, wire.RoleControl, procedure, caller, unreadableBody{t}))
			if w.Code != http.StatusServiceUnavailable ||
				w.Header().Get(wire.HeaderNotLeader) != "1" ||
				w.Header().Get(wire.HeaderLeader) != name ||
				codeIn(t, w.Body.Bytes()) != connect.CodeUnavailable.String() ||
				!strings.Contains(w.Body.String(), "NOT_APPLIED") {
				t.Errorf("%s: %d %v %s", procedure, w.Code, w.Header(), w.Body)
			}
		}
	}
	for _, procedure := range []string{
		fairleadv1connect.RegistryServiceWatchRoutesProcedure,
		fairleadv1connect.ReplicaServiceGetLogProcedure,
		fairleadv1connect.ReplicaServiceOpenLogProcedure,
		fairleadv1connect.RegistryServiceBootstrapProcedure, PathLeader,
	} {
		reached = false
		h.ServeHTTP(httptest.NewRecorder(),
			agentRequest(t, wire.RoleControl, procedure, nil, strings.NewReader("{}")))
		if !reached {
			t.Errorf("%s: a follower does not respond", procedure)
		}
	}
	leads, reached = true, false
	h.ServeHTTP(httptest.NewRecorder(),
		agentRequest(t, wire.RoleGateway, submit, &all, strings.NewReader("{}")))
	if !reached {
		t.Error("a leader does not answer")
	}
}

// The body size limit also applies between agents.
func TestAgentEndpointBody(t *testing.T) {
	all := tenantKey(cell.Permissions()...)
	h, err := AgentEndpoint(AgentEndpointConfig{Peer: fakePeer}, http.HandlerFunc(func(
		w http.ResponseWriter, r *http.Request,
	) {
		if _, err := io.ReadAll(r.Body); err == nil {
			t.Error("a body without an end was read to its end")
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	h.ServeHTTP(httptest.NewRecorder(),
		agentRequest(t, wire.RoleGateway, submit, &all, io.LimitReader(zeros{}, RequestBytesMax+1)))
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { return len(p), nil }

// The health endpoint is public. The leader endpoint is only for agents.
func TestOwnPaths(t *testing.T) {
	ready := true
	mux := http.NewServeMux()
	mux.Handle(PathHealth, HealthHandler(func() bool { return ready }))
	status := LeaderStatus{
		Name: "a-1", Open: true, Leader: true, LeaderName: "a-1", Term: 7, LoadPercent: 50,
	}
	mux.Handle(PathLeader, LeaderHandler(func() LeaderStatus { return status }))
	h, err := AgentEndpoint(AgentEndpointConfig{Peer: fakePeer}, mux)
	if err != nil {
		t.Fatal(err)
	}
	for want, is := range map[int]bool{http.StatusOK: true, http.StatusServiceUnavailable: false} {
		ready = is
		w := httptest.NewRecorder()
		h.ServeHTTP(w, agentRequest(t, "", PathHealth, nil, http.NoBody))
		if w.Code != want {
			t.Errorf("ready %v: %d", is, w.Code)
		}
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, agentRequest(t, wire.RoleCell, PathLeader, nil, http.NoBody))
	var got LeaderStatus
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || got != status {
		t.Errorf("%s", w.Body)
	}
	if w := httptest.NewRecorder(); true {
		h.ServeHTTP(w, agentRequest(t, "", PathLeader, nil, http.NoBody))
		if w.Code != http.StatusUnauthorized {
			t.Errorf("a stranger: %d", w.Code)
		}
	}
}
