package controlserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// fakeGroup is a replica of the control plane's log whose leadership the test controls.
type fakeGroup struct {
	machine *Machine

	mu      sync.Mutex
	term    uint64
	leads   bool
	leader  string
	contact time.Duration
	lost    chan struct{} // closed when it stops leading
	won     chan struct{} // closed when it starts leading
	peers   map[string]consensus.PeerStatus
	behind  map[string]bool // peers that do not catch up
	broken  error           // returned by Verify, Save and membership changes
}

func newFakeGroup(m *Machine) *fakeGroup {
	return &fakeGroup{
		machine: m, won: make(chan struct{}), leader: "control-1", behind: map[string]bool{},
		peers: map[string]consensus.PeerStatus{"control-1": {
			Peer: consensus.Peer{ID: "control-1", Address: "c1:1", Voter: true}, Leader: true,
			Known: true,
		}},
	}
}

// lead makes the replica lead in the next term.
func (g *fakeGroup) lead() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.term++
	g.leads, g.lost = true, make(chan struct{})
	close(g.won)
}

// follow ends the leadership.
func (g *fakeGroup) follow() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leads, g.won = false, make(chan struct{})
	close(g.lost)
}

func (g *fakeGroup) failWith(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.broken = err
}

// members returns a copy.
func (g *fakeGroup) members() map[string]consensus.PeerStatus {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.peers)
}

func (g *fakeGroup) setLeaderContact(leader string, contact time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leader, g.contact = leader, contact
}

func (g *fakeGroup) Lead(ctx context.Context) (uint64, <-chan struct{}, error) {
	for {
		g.mu.Lock()
		leads, term, lost, won := g.leads, g.term, g.lost, g.won
		g.mu.Unlock()
		if leads {
			return term, lost, nil
		}
		select {
		case <-won:
		case <-ctx.Done():
			return 0, nil, context.Cause(ctx)
		}
	}
}

func (g *fakeGroup) Leader() (id, address string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.leader, g.leader
}

func (g *fakeGroup) Verify(context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.leads {
		return consensus.ErrNotLeader
	}
	return g.broken
}

func (g *fakeGroup) Stats() consensus.Stats {
	g.mu.Lock()
	defer g.mu.Unlock()
	return consensus.Stats{
		ID: "control-1", Leader: g.leads, Term: g.term, LastContact: g.contact, LastIndex: 9,
		CommitIndex: 8, SnapshotIndex: 7,
	}
}

func (g *fakeGroup) Peers(context.Context) ([]consensus.PeerStatus, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.SortedFunc(maps.Values(g.peers), func(a, b consensus.PeerStatus) int {
		return cmp.Compare(a.ID, b.ID)
	}), g.broken
}

func (g *fakeGroup) AddPeer(_ context.Context, p consensus.Peer) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.Voter && g.behind[p.ID] {
		return errors.New("a lagging voter would delay commits")
	}
	g.peers[p.ID] = consensus.PeerStatus{Peer: p}
	return g.broken
}

func (g *fakeGroup) CaughtUp(_ context.Context, id string) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.behind[id], g.broken
}

func (g *fakeGroup) RemovePeer(_ context.Context, id string, votersMin int) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.peers)-1 < votersMin {
		return errors.Join(consensus.ErrNotApplied, consensus.ErrQuorum)
	}
	delete(g.peers, id)
	return g.broken
}

func (g *fakeGroup) Transfer(_ context.Context, id string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leader = cmp.Or(id, "control-2")
	return g.broken
}

func (g *fakeGroup) Save(ctx context.Context, w io.Writer) error {
	if err := g.Verify(ctx); err != nil {
		return err
	}
	_, err := g.machine.View().WriteTo(w)
	return err
}

func (g *fakeGroup) Restore(_ context.Context, r io.Reader) (consensus.SavedInfo, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return consensus.SavedInfo{}, err
	}
	if err := g.machine.CheckSnapshot(bytes.NewReader(data)); err != nil {
		return consensus.SavedInfo{}, errors.Join(consensus.ErrNotApplied,
			consensus.ErrCorrupt, err)
	}
	var amended bytes.Buffer
	if err := g.machine.AmendSnapshot(&amended, bytes.NewReader(data)); err != nil {
		return consensus.SavedInfo{}, errors.Join(consensus.ErrNotApplied, err)
	}
	g.follow()
	err = g.machine.Restore(&amended)
	g.lead()
	return consensus.SavedInfo{Index: 42, Saved: time.Unix(1000, 0)}, err
}

// fakeAgents stands in for all agents of a cell. It records their voters and the policies that they
// receive.
type fakeAgents struct {
	fairleadv1connect.ReplicaServiceClient // for the calls that no test makes
	fairleadv1connect.UnimplementedTenancyServiceHandler
	fairleadv1connect.UnimplementedLaneServiceHandler

	name cell.ID

	mu            sync.Mutex
	held          heldRecords
	voters        []*pb.Peer
	tenants       map[cell.TenantID]*pb.TenantPromise
	organizations map[cell.OrganizationID]*pb.OrganizationPromise
	draining      bool
	calls         int
	drains        int
	use           map[cell.TenantID]*pb.TenantUse
	hang          bool  // calls end only with their contexts
	fail          error // returned by every call
	onMeasure     func()
	countTime     *timestamppb.Timestamp // nil for a cell that counts no attempts
	latency       time.Duration
	lagging       bool // a new replica does not catch up
	requests      []string
}

func (f *fakeAgents) enter(ctx context.Context, what string) error {
	f.mu.Lock()
	hang, fail, latency := f.hang, f.fail, f.latency
	f.requests = append(f.requests, what)
	f.mu.Unlock()
	if what == "configure" && latency > 0 {
		<-time.After(latency)
	}
	if hang {
		<-ctx.Done()
		return connect.NewError(connect.CodeDeadlineExceeded, ctx.Err())
	}
	return fail
}

func (f *fakeAgents) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeAgents) Configure(
	ctx context.Context, r *pb.ConfigureRequest,
) (*pb.ConfigureResponse, error) {
	if err := f.enter(ctx, "configure"); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls++
	if r.Draining != nil {
		f.draining, f.drains = r.GetDraining(), f.drains+1
	}
	for _, o := range r.GetOrganizations() {
		f.organizations[cell.OrganizationID(o.GetOrganization())] = o
	}
	for _, t := range r.GetTenants() {
		if t.GetReservationBatch() > 1e15 {
			return nil, rejection.New(connect.CodeInvalidArgument, &pb.Rejection{
				Reason: rejection.ReasonBadField, Field: "reservation_batch",
				Message: "reservation_batch is too much: lower it",
			})
		}
		if o := cell.OrganizationID(t.GetOrganization()); o != "" && f.organizations[o] == nil {
			return nil, connect.NewError(connect.CodeInternal,
				errors.New("a tenant before its organization"))
		}
		f.tenants[cell.TenantID(t.GetTenant())] = t
	}
	return &pb.ConfigureResponse{}, nil
}

func (f *fakeAgents) MeasureDemand(
	ctx context.Context, r *pb.MeasureDemandRequest,
) (*pb.MeasureDemandResponse, error) {
	f.mu.Lock()
	then := f.onMeasure
	f.mu.Unlock()
	if then != nil {
		then()
	}
	if err := f.enter(ctx, "measure"); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	m := &pb.MeasureDemandResponse{Time: timestamppb.Now(), CountTime: f.countTime}
	for _, id := range slices.Sorted(maps.Keys(f.tenants)) {
		if string(id) <= r.GetAfter() {
			continue
		}
		if len(m.GetTenants()) == 2 { // small pages, so that there are several
			m.More = true
			break
		}
		use := &pb.TenantUse{Tenant: string(id)}
		if u, ok := f.use[id]; ok {
			use = proto.CloneOf(u)
		}
		m.Tenants = append(m.Tenants, use)
	}
	return m, nil
}

func (f *fakeAgents) ExplainTenancy(
	ctx context.Context, r *pb.ExplainTenancyRequest,
) (*pb.ExplainTenancyResponse, error) {
	if err := f.enter(ctx, "explain"); err != nil {
		return nil, err
	}
	b, err := proto.Marshal(&pb.ExplainTenantResponse{Cell: string(f.name), Running: 3})
	return &pb.ExplainTenancyResponse{Explanation: b}, err
}

func (f *fakeAgents) OpenLog(
	ctx context.Context, r *pb.OpenLogRequest,
) (*pb.OpenLogResponse, error) {
	if err := f.enter(ctx, "open"); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.voters = r.GetVoters()
	return &pb.OpenLogResponse{}, nil
}

func (f *fakeAgents) GetLog(
	ctx context.Context, _ *pb.GetLogRequest,
) (*pb.GetLogResponse, error) {
	if err := f.enter(ctx, "log"); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	m := &pb.GetLogResponse{
		Open: len(f.voters) > 0, CommitIndex: 1000, LastIndex: 1001, Term: 4,
	}
	for i, v := range f.voters {
		v = proto.CloneOf(v)
		v.Leader = i == 0
		v.LastIndex, v.LastContact = 1000, durationpb.New(0)
		if f.lagging {
			v.LastIndex = 1
		}
		m.Peers = append(m.Peers, v)
	}
	return m, nil
}

// ListLanes reports open lanes that never moved, for every tenant whose policy the cell has.
func (f *fakeAgents) ListLanes(
	ctx context.Context, _ *pb.ListLanesRequest,
) (*pb.ListLanesResponse, error) {
	if err := f.enter(ctx, "list"); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	m := &pb.ListLanesResponse{}
	for _, id := range slices.Sorted(maps.Keys(f.tenants)) {
		t := &pb.TenantLanes{Policy: f.tenants[id]}
		for _, class := range cell.Classes() {
			t.Lanes = append(t.Lanes, &pb.LaneSummary{
				Class: pb.Class(class), Mode: pb.LaneMode_LANE_MODE_OPEN,
			})
		}
		m.Tenants = append(m.Tenants, t)
	}
	return m, nil
}

func (f *fakeAgents) ChangePeer(
	ctx context.Context, r *pb.ChangePeerRequest,
) (*pb.ChangePeerResponse, error) {
	if err := f.enter(ctx, "change"); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	at := slices.IndexFunc(f.voters, func(p *pb.Peer) bool {
		return p.GetName() == r.GetPeer().GetName()
	})
	if r.GetChange() == pb.PeerChange_PEER_CHANGE_REMOVE &&
		len(f.voters)-1 < int(r.GetVotersMin()) {
		return nil, rejection.New(connect.CodeFailedPrecondition, &pb.Rejection{
			Reason: "QUORUM", Message: "too few: add one first",
		})
	}
	if at >= 0 {
		f.voters = slices.Delete(slices.Clone(f.voters), at, at+1)
	}
	if r.GetChange() != pb.PeerChange_PEER_CHANGE_REMOVE {
		p := proto.CloneOf(r.GetPeer())
		p.Voter = r.GetChange() == pb.PeerChange_PEER_CHANGE_ADD_VOTER
		f.voters = append(f.voters, p)
	}
	return &pb.ChangePeerResponse{}, nil
}

func (f *fakeAgents) Lead(
	ctx context.Context, _ *pb.LeadRequest,
) (*pb.LeadResponse, error) {
	return &pb.LeadResponse{}, f.enter(ctx, "lead")
}

func (f *fakeAgents) Save(
	context.Context, *pb.SaveRequest,
) (*connect.ServerStreamForClient[pb.SaveResponse], error) {
	return nil, connect.NewError(connect.CodeUnavailable, errors.New("not here"))
}

// now returns a copy of the current state.
func (f *fakeAgents) now() *fakeAgents {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &fakeAgents{
		name: f.name, voters: slices.Clone(f.voters), tenants: maps.Clone(f.tenants),
		organizations: maps.Clone(f.organizations), draining: f.draining, calls: f.calls,
	}
}

func (f *fakeAgents) tenant(id cell.TenantID) *pb.TenantPromise {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tenants[id]
}

// fakeDialer implements Dialer with fake agents.
type fakeDialer struct {
	Dialer // for the clients that no test needs

	mu    sync.Mutex
	cells map[cell.ID]*fakeAgents
}

func (d *fakeDialer) cell(id cell.ID) *fakeAgents {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, ok := d.cells[id]
	if !ok {
		f = &fakeAgents{
			name: id, tenants: map[cell.TenantID]*pb.TenantPromise{},
			use:           map[cell.TenantID]*pb.TenantUse{},
			organizations: map[cell.OrganizationID]*pb.OrganizationPromise{},
		}
		d.cells[id] = f
	}
	return f
}

func (d *fakeDialer) Replica(a state.Agent) fairleadv1connect.ReplicaServiceClient {
	return d.cell(a.Cell)
}

func (d *fakeDialer) Tenancy(id cell.ID, _ []state.Agent) fairleadv1connect.TenancyServiceClient {
	return d.cell(id)
}

func (d *fakeDialer) Lanes(id cell.ID, _ []state.Agent) fairleadv1connect.LaneServiceClient {
	return d.cell(id)
}

// fakeCertifier signs any request that is not empty.
type fakeCertifier struct{}

func (f *fakeCertifier) Sign(
	csr []byte, role command.Role, name command.AgentName, id cell.ID, _ []string,
) (cert, authority []byte, err error) {
	if len(csr) == 0 {
		return nil, nil, &cell.FieldError{Field: "csr", Problem: "is empty", Remedy: "give one"}
	}
	return fmt.Appendf(nil, "certificate of %s %s %s", role, name, id), []byte("authority"), nil
}

func (f *fakeCertifier) Fingerprint() [32]byte { return [32]byte{1, 2, 3} }

// callerKey and peerKey are the context keys of a request's API key and agent.
type (
	callerKey struct{}
	peerKey   struct{}
)

func asPeer(
	ctx context.Context, role command.Role, name command.AgentName, id cell.ID,
) context.Context {
	return context.WithValue(ctx, peerKey{}, Peer{Role: role, Name: name, Cell: id})
}

// cluster is a control server with fake cells. It runs in a synctest bubble.
type cluster struct {
	*Server
	t      *testing.T
	group  *fakeGroup
	log    *fakeLog
	dialer *fakeDialer
	terms  map[command.AgentName]uint64 // of the agents that lead
	ctx    context.Context              //nolint:containedctx // of the operator
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	m := NewMachine()
	c := &cluster{
		t: t, group: newFakeGroup(m), log: &fakeLog{machine: m},
		dialer: &fakeDialer{cells: map[cell.ID]*fakeAgents{}},
		terms:  map[command.AgentName]uint64{},
		ctx:    context.WithValue(t.Context(), callerKey{}, cell.Caller{Key: "key_ops"}),
	}
	c.Server = c.replica(c.group)
	return c
}

// replica returns another server over the same machine.
func (c *cluster) replica(g *fakeGroup) *Server {
	c.t.Helper()
	s, err := New(Config{
		Log: slog.New(slog.DiscardHandler), Name: "control-1", ClusterID: "cluster-x", Group: g,
		Replicas: 1, Dialer: c.dialer,
		Certifier: &fakeCertifier{}, GossipKeys: func() [][]byte { return [][]byte{{9}} },
		Members: func() []*pb.Member { return []*pb.Member{{Name: "m"}} },
		Caller: func(ctx context.Context) (cell.Caller, bool) {
			caller, ok := ctx.Value(callerKey{}).(cell.Caller)
			return caller, ok
		},
		Peer: func(ctx context.Context) (Peer, bool) {
			p, ok := ctx.Value(peerKey{}).(Peer)
			return p, ok
		},
	}, c.log, c.log.machine)
	if err != nil {
		c.t.Fatal(err)
	}
	return s
}

// run starts the server as the leader, and returns a function that stops it.
func (c *cluster) run() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := c.Run(ctx); !errors.Is(err, context.Canceled) {
			c.t.Errorf("Run ended with %v", err)
		}
	}()
	c.group.lead()
	synctest.Wait()
	return func() { cancel(); <-done }
}

// advance advances the time while the agents keep registering.
func (c *cluster) advance(d time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		c.registerAll()
		<-time.After(min(2*time.Second, time.Until(end)))
	}
	synctest.Wait()
}

// registerAll registers every agent.
func (c *cluster) registerAll() {
	c.t.Helper()
	for a := range c.machine.View().Agents("") {
		c.register(a.Role, a.Name, a.Cell)
	}
}

// register registers an agent. A cell's agent reports an open log once it has received its voters.
func (c *cluster) register(role command.Role, name command.AgentName, id cell.ID) {
	c.t.Helper()
	req := &pb.RegisterRequest{Agent: &pb.Agent{
		Name: string(name), Role: pb.AgentRole(role), Cell: string(id),
		ApiAddress: string(name) + ":443", RaftAddress: string(name) + ":444",
		Version: "v1", FeatureLevelMax: int32(command.FeatureLevelMax()),
	}}
	if role == command.RoleCell {
		f := c.dialer.cell(id)
		f.set(func() {
			req.LogOpen = slices.ContainsFunc(f.voters, func(p *pb.Peer) bool {
				return p.GetName() == string(name)
			})
			req.Leader = req.GetLogOpen() && f.voters[0].GetName() == string(name)
		})
		req.Term = c.terms[name]
	}
	if _, err := c.Registry().Register(asPeer(c.t.Context(), role, name, id), req); err != nil {
		c.t.Errorf("register %s: %v", name, err)
	}
}

// openCell makes a cell with one agent and waits until it is open.
func (c *cluster) openCell(id cell.ID, capacity float64, labels map[string]string) *fakeAgents {
	c.t.Helper()
	_, err := c.CellService().CreateCell(c.ctx, &pb.CreateCellRequest{
		Name: string(id), Replicas: 1, Labels: labels, Capacity: &pb.Load{Compute: capacity},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.register(command.RoleCell, command.AgentName(id+"-a"), id)
	c.advance(5 * time.Second)
	home, _ := c.machine.View().Cell(id)
	if home.Phase.String() != "open" {
		c.t.Fatalf("cell %s is %v with voters %v", id, home.Phase, home.Voters)
	}
	return c.dialer.cell(id)
}

func (c *cluster) tenantIn(id string, rules *pb.PlacementRules) *pb.Tenant {
	c.t.Helper()
	a, err := c.Tenants().CreateTenant(c.ctx, &pb.CreateTenantRequest{
		Id: id, Placement: rules,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	synctest.Wait()
	return a.GetTenant()
}

func (c *cluster) bootstrap() {
	c.t.Helper()
	_, err := c.Registry().Bootstrap(asPeer(c.t.Context(), command.RoleControl, "control-1",
		""), &pb.BootstrapRequest{
		AdminKeyHash: bytes.Repeat([]byte{7}, 32),
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// inCluster runs a test in a synctest bubble, with a control server that leads.
func inCluster(t *testing.T, test func(*testing.T, *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		stop := c.run()
		defer stop()
		c.bootstrap()
		test(t, c)
	})
}

// A cell forms once its agents have registered, and receives only its own tenants' policies.
func TestCellsFormAndAcceptTenants(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 100, map[string]string{"zone": "east"})
		west := c.openCell("west", 100, map[string]string{"zone": "west"})
		for id, zone := range map[string]string{"ash": "east", "elm": "west"} {
			got := c.tenantIn(id, &pb.PlacementRules{
				Require: map[string]string{"zone": zone},
			})
			if got.GetCell() != zone || got.GetEpoch() == 0 {
				t.Errorf("%v", got)
			}
		}
		if east.tenant("ash") == nil || east.tenant("elm") != nil || west.tenant("elm") == nil ||
			west.tenant("ash") != nil {
			t.Errorf("east has %v, west %v", east.now().tenants, west.now().tenants)
		}
		calls := west.now().calls
		_, err := c.Tenants().UpdateTenant(c.ctx,
			&pb.UpdateTenantRequest{Id: "ash", Weight: new(5.0)})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if east.tenant("ash").GetWeight() != 5000 || west.now().calls != calls {
			t.Errorf("east has %v, west was called %d times",
				east.tenant("ash"), west.now().calls-calls)
		}
		x, err := c.Tenants().ExplainTenant(c.ctx, &pb.ExplainTenantRequest{Id: "elm"})
		if err != nil || x.GetCell() != "west" || x.GetTenant().GetId() != "elm" ||
			x.GetRunning() != 3 {
			t.Errorf("%v, %v", x, err)
		}
		l, err := c.CellService().ListCells(c.ctx, &pb.ListCellsRequest{})
		if err != nil || len(l.GetCells()) != 2 || l.GetCells()[0].GetLeader() != "east-a" ||
			l.GetCells()[0].GetTenants() != 1 ||
			l.GetCells()[0].GetLastSeen() == nil {
			t.Errorf("%v, %v", l, err)
		}
	})
}

// A cell whose agents are silent is shown without a leader, regardless of their last reports.
func TestSilentCellHasNoLeader(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		look := func() *pb.Cell {
			l, err := c.CellService().GetCell(c.ctx, &pb.GetCellRequest{Name: "east"})
			if err != nil {
				t.Fatal(err)
			}
			return l.GetCell()
		}
		if got := look(); got.GetLeader() != "east-a" || len(got.GetSilentVoters()) != 0 {
			t.Errorf("while the agent is up: %v", got)
		}
		<-time.After(11 * time.Second) // no agent registers meanwhile
		if got := look(); got.GetLeader() != "" ||
			!slices.Equal(got.GetSilentVoters(), []string{"east-a"}) {
			t.Errorf("after the agent stopped: %v", got)
		}
		c.advance(3 * time.Second)
		if got := look(); got.GetLeader() != "east-a" || len(got.GetSilentVoters()) != 0 {
			t.Errorf("after the agent returned: %v", got)
		}
	})
}

// A cell receives an organization's policy before its first tenant of that organization, and after
// every change.
func TestOrganizationSpansCells(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 100, map[string]string{"zone": "east"})
		west := c.openCell("west", 100, map[string]string{"zone": "west"})
		_, err := c.Organizations().CreateOrganization(c.ctx,
			&pb.CreateOrganizationRequest{Id: "group", Weight: new(2.0)})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if len(east.now().organizations)+len(west.now().organizations) != 0 {
			t.Error("the cell received an organization that has no tenant in it")
		}
		for _, zone := range []string{"east", "west"} {
			_, err := c.Tenants().CreateTenant(c.ctx, &pb.CreateTenantRequest{
				Id: "in-" + zone, Organization: "group",
				Placement: &pb.PlacementRules{Require: map[string]string{"zone": zone}},
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		_, err = c.Organizations().UpdateOrganization(c.ctx,
			&pb.UpdateOrganizationRequest{Id: "group", Weight: new(3.0)})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for _, f := range []*fakeAgents{east, west} {
			if f.now().organizations["group"].GetWeight() != 3000 {
				t.Errorf("%s has %v", f.name, f.now().organizations["group"])
			}
		}
	})
}

// A hung cell delays only changes to its own tenants, and those requests still return.
func TestHungCellDoesNotStallOthers(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 100, map[string]string{"zone": "east"})
		west := c.openCell("west", 100, map[string]string{"zone": "west"})
		rules := func(zone string) *pb.PlacementRules {
			return &pb.PlacementRules{Require: map[string]string{"zone": zone}}
		}
		c.tenantIn("elm", rules("west"))
		west.set(func() { west.hang = true })
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := c.Tenants().UpdateTenant(c.ctx,
				&pb.UpdateTenantRequest{Id: "elm", Weight: new(5.0)})
			if rejection.From(err).GetReason() != "CELL_BEHIND" {
				t.Error(err)
			}
		})
		for i := range 5 {
			began := time.Now()
			c.tenantIn("ash"+string(rune('0'+i)), rules("east"))
			if d := time.Since(began); d > time.Second {
				t.Errorf("another cell's tenant took %v", d)
			}
			c.advance(7 * time.Second)
		}
		c.openCell("north", 100, nil) // the leader's loop keeps running
		wg.Wait()
		if len(east.now().tenants) != 5 || west.tenant("elm").GetWeight() == 5000 {
			t.Errorf("%v, %v", east.now().tenants, west.now().tenants)
		}
		west.set(func() { west.hang = false })
		c.advance(30 * time.Second)
		if west.tenant("elm").GetWeight() != 5000 {
			t.Errorf("the change never reached the cell: %v", west.tenant("elm"))
		}
	})
}

// A new leader of the control plane resends all policies. A cell's new leader also receives all of
// them, and the drain state.
func TestNewLeaderResendsPolicies(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		east := c.openCell("east", 100, nil)
		c.tenantIn("ash", nil)
		_, err := c.CellService().DrainCell(c.ctx, &pb.DrainCellRequest{Name: "east"})
		synctest.Wait()
		if err != nil || !east.now().draining {
			t.Fatalf("%v, draining %v", err, east.now().draining)
		}
		forget := func() {
			east.set(func() { clear(east.tenants); east.draining = false })
		}
		forget()
		c.group.follow()
		synctest.Wait()
		if c.Leads() {
			t.Error("the server still leads after its term ended")
		}
		_, err = c.Tenants().GetTenant(c.ctx,
			&pb.GetTenantRequest{Id: "ash"})
		if rejection.From(err).GetReason() != "NOT_APPLIED" {
			t.Error(err)
		}
		_, err = c.Tenants().CreateTenant(c.ctx,
			&pb.CreateTenantRequest{Id: "late"})
		if rejection.From(err).GetReason() != "NOT_APPLIED" {
			t.Error(err)
		}
		c.group.lead()
		synctest.Wait()
		c.advance(4 * time.Second)
		if east.tenant("ash") == nil || !east.now().draining {
			t.Errorf("a new leader left the cell with %v, draining %v",
				east.now().tenants, east.now().draining)
		}
		forget()
		c.advance(6 * time.Second)
		if east.tenant("ash") != nil {
			t.Fatal("policies were resent needlessly") // otherwise the next check is vacuous
		}
		c.terms["east-a"] = 9
		c.advance(4 * time.Second)
		if east.tenant("ash") == nil || !east.now().draining {
			t.Errorf("the cell's new leader has %v, draining %v",
				east.now().tenants, east.now().draining)
		}
		forget()
		c.advance(resendAfter)
		if east.tenant("ash") == nil {
			t.Error("policies were not resent after the former leader's calls had ended")
		}
	})
}

// A tenant that fits no cell is created, reported as unplaced with the reason, and placed once a
// cell has capacity.
func TestUnplacedUntilThereIsCapacity(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, map[string]string{"zone": "east"})
		rules := &pb.PlacementRules{Require: map[string]string{"zone": "west"}}
		_, err := c.Tenants().CreateTenant(c.ctx,
			&pb.CreateTenantRequest{Id: "elm", Placement: rules})
		if r := rejection.From(err); connect.CodeOf(err) != connect.CodeUnavailable ||
			r.GetReason() != "UNPLACED" ||
			!bytes.Contains([]byte(r.GetMessage()), []byte("east")) {
			t.Errorf("%v, %v", err, r)
		}
		g, err := c.Tenants().GetTenant(c.ctx, &pb.GetTenantRequest{Id: "elm"})
		if err != nil || g.GetTenant().GetCell() != "" ||
			g.GetTenant().GetPlacement().GetRequire()["zone"] != "west" {
			t.Errorf("%v, %v", g, err)
		}
		_, err = c.Tenants().ExplainTenant(c.ctx,
			&pb.ExplainTenantRequest{Id: "elm"})
		if rejection.From(err).GetReason() != "UNPLACED" {
			t.Error(err)
		}
		u, err := c.Tenants().UpdateTenant(c.ctx,
			&pb.UpdateTenantRequest{Id: "elm", Weight: new(2.0)})
		if err != nil || u.GetTenant().GetWeight() != 2 || u.GetTenant().GetCell() != "" {
			t.Errorf("%v, %v", u, err)
		}
		show, err := c.Placement().ShowPlacement(c.ctx, &pb.ShowPlacementRequest{})
		if err != nil || !slices.Equal(show.GetUnplaced(), []string{"elm"}) {
			t.Errorf("%v, %v", show, err)
		}
		west := c.openCell("west", 100, map[string]string{"zone": "west"})
		c.advance(5 * time.Second)
		if west.tenant("elm").GetWeight() != 2000 {
			t.Errorf("west has %v", west.now().tenants)
		}
	})
}
