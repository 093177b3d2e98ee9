package controlserver

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/internal/sleep"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// leadership holds the leader's state for one term: its observations of agents, which are not
// authoritative, its links to the cells, and its background duties. It is discarded when the term
// ends, so nothing from an earlier term is mistaken for current.
type leadership struct {
	term    uint64
	began   cell.Instant
	machine *Machine
	server  *Server
	wake    chan struct{} // holds a token when there may be work

	erasing    sync.Map // from erasureKey to a description of what the deletion waits for
	placer     *placer
	reconciler *reconciler
	healer     *healer
	outboxes   outboxes
	moves      *Moves
	budgets    *budgetDivider
	fleet      *fleetManager
	dataKeys   *dataKeyIssuer
	autopilot  *autopilot
	survey     atomic.Pointer[reconcile.Survey] // the autopilot's latest, for metrics
	backups    *backup.Scheduler
	recovery   recoveryStatus

	mu      sync.Mutex
	seen    map[command.AgentName]reconcile.Seen
	links   map[cell.ID]*cellLink
	storage map[cell.ID]*placement.Storage // the values are immutable
}

func (s *Server) newLeadership(term uint64) *leadership {
	r := &leadership{
		server: s,
		term:   term, began: s.instant(), machine: s.machine, wake: make(chan struct{}, 1),
		seen: make(map[command.AgentName]reconcile.Seen), links: make(map[cell.ID]*cellLink),
		storage: make(map[cell.ID]*placement.Storage),
	}
	r.placer = &placer{server: s, leadership: r, held: semaphore.NewWeighted(1)}
	r.reconciler = &reconciler{server: s, leadership: r, tried: map[cell.TenantID]reconcile.Tried{}}
	r.healer = &healer{server: s, leadership: r}
	r.moves = &Moves{server: s, leadership: r}
	r.budgets = &budgetDivider{
		server: s, leadership: r, dividing: semaphore.NewWeighted(1),
		dividers: map[cell.BudgetID]*budget.Divider{}, versions: map[cell.ID]budget.Version{},
	}
	r.autopilot = &autopilot{server: s, leadership: r, held: semaphore.NewWeighted(1)}
	r.fleet = newFleetManager(s, r)
	r.dataKeys = &dataKeyIssuer{server: s, leadership: r}
	r.backups = s.newBackupScheduler()
	return r
}

// leading returns the current leadership, or errNotLeading.
func (s *Server) leading() (*leadership, error) {
	if r := s.leadership.Load(); r != nil {
		return r, nil
	}
	return nil, errNotLeading
}

// Leads reports whether this replica serves the leader's requests. It lags the log's leadership by
// a moment, both when leadership is gained and when it is lost.
func (s *Server) Leads() bool { return s.leadership.Load() != nil }

// syncLinks creates and drops links to match the recorded cells, and returns them. It resets the
// link of a cell that has a new leader.
func (r *leadership) syncLinks() map[cell.ID]*cellLink {
	view := r.machine.View()
	r.mu.Lock()
	defer r.mu.Unlock()
	for c := range view.Cells("") {
		l := r.linkLocked(c.ID)
		if leader, ok := leaderIn(r.seen, view, c.ID); ok && l.setLeader(leader) {
			l.reset()
		}
	}
	for id := range r.links {
		if _, ok := view.Cell(id); !ok {
			delete(r.links, id)
			delete(r.storage, id)
		}
	}
	return maps.Clone(r.links)
}

// link returns a cell's link, creating it if necessary.
func (r *leadership) link(id cell.ID) *cellLink {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.linkLocked(id)
}

func (r *leadership) linkLocked(id cell.ID) *cellLink {
	l, ok := r.links[id]
	if !ok {
		l = newLink(r.server, r, id)
		l.reset()
		r.links[id] = l
	}
	return l
}

// resendAll makes every link send all policies again.
func (r *leadership) resendAll() { r.eachLink((*cellLink).reset) }

func (r *leadership) eachLink(do func(*cellLink)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.links {
		do(l)
	}
}

// wakeUp makes the leader's loop run now.
func (r *leadership) wakeUp() { trySend(r.wake, struct{}{}) }

// recordSeen records an agent's registration, and wakes the loop if anything changed.
func (r *leadership) recordSeen(
	a command.Agent, req *pb.RegisterRequest, order pb.AgentOrder, now cell.Instant,
) {
	seen := reconcile.Seen{
		At: now, LogOpen: req.GetLogOpen(), Leader: req.GetLeader(), Term: req.GetTerm(),
		Incarnation: req.GetIncarnation(),
		Restarting:  order != pb.AgentOrder_AGENT_ORDER_UNSPECIFIED,
		Standby:     a.Role == command.RoleStandby, Labels: strings.Join(req.GetLabels(), " "),
		Machine: req.GetMachine(), LimitsDigest: req.GetLimitsDigest(),
	}
	r.mu.Lock()
	old, known := r.seen[a.Name]
	r.seen[a.Name] = seen
	r.mu.Unlock()
	old.At = now
	if !known || old != seen {
		r.wakeUp()
	}
}

// seenOf returns an agent's latest report, which is zero if there was none in this term.
func (r *leadership) seenOf(name command.AgentName) reconcile.Seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.seen[name]
}

// cellLeader identifies a cell's leader and its term.
type cellLeader struct {
	name command.AgentName
	term uint64
}

// leaderOf returns a cell's leader, according to its agents' registrations.
func (r *leadership) leaderOf(id cell.ID) (cellLeader, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return leaderIn(r.seen, r.machine.View(), id)
}

// firstHeartbeatMax is how long a new term waits to hear from an agent. Agents register every 2 s.
const firstHeartbeatMax = 5 * time.Second

// awaitLeaderOf is like leaderOf, but early in the term it waits for the cell's agents to register.
func (r *leadership) awaitLeaderOf(ctx context.Context, id cell.ID) (cellLeader, bool) {
	for {
		leader, ok := r.leaderOf(id)
		early := r.server.instant().Sub(r.began) < firstHeartbeatMax
		if ok || !early || sleep.For(ctx, transferPoll) != nil {
			return leader, ok
		}
	}
}

// leaderIn returns the cell's agent that claims leadership in the highest term.
func leaderIn(
	seen map[command.AgentName]reconcile.Seen, view state.View, id cell.ID,
) (leader cellLeader, found bool) {
	for a := range view.AgentsOf(id) {
		if s, ok := seen[a.Name]; ok && s.Leader && (!found || s.Term > leader.term) {
			leader, found = cellLeader{a.Name, s.Term}, true
		}
	}
	return leader, found
}

// agentsOf returns a cell's agents: the leader first, then the others sorted by name.
func (r *leadership) agentsOf(id cell.ID) []state.Agent {
	agents := slices.Collect(r.machine.View().AgentsOf(id))
	leader, ok := r.leaderOf(id)
	if at := slices.IndexFunc(agents, func(a state.Agent) bool { return ok && a.Name == leader.name }); at > 0 {
		a := agents[at]
		agents = slices.Insert(slices.Delete(agents, at, at+1), 0, a)
	}
	return agents
}

// lanes returns the LaneService client of a cell's leader.
func (r *leadership) lanes(id cell.ID) fairleadv1connect.LaneServiceClient {
	return r.server.cfg.Dialer.Lanes(id, r.agentsOf(id))
}

// tenancy returns the TenancyService client of a cell's leader.
func (r *leadership) tenancy(id cell.ID) fairleadv1connect.TenancyServiceClient {
	return r.server.cfg.Dialer.Tenancy(id, r.agentsOf(id))
}

// cellSeen returns when any agent of a cell last registered.
func (r *leadership) cellSeen(id cell.ID) (latest cell.Instant, ok bool) {
	for a := range r.machine.View().AgentsOf(id) {
		latest = max(latest, r.seenOf(a.Name).At)
	}
	return latest, latest != 0
}

// await waits until there may be work. It returns false when the leadership has ended.
func (r *leadership) await(
	ctx context.Context, changed <-chan struct{}, tick <-chan time.Time,
) bool {
	select {
	case <-changed:
		return sleep.For(ctx, coalesceDelay) == nil
	case <-r.wake:
		return true
	case <-tick:
		return true
	case <-ctx.Done():
		return false
	}
}

// observed returns the agents' registrations in this term.
func (r *leadership) observed() reconcile.Observed {
	r.mu.Lock()
	defer r.mu.Unlock()
	return reconcile.Observed{
		Since: r.began, Agents: maps.Clone(r.seen), Storage: maps.Clone(r.storage),
		Workers: r.fleet.capacities(), UnassignedWorkers: r.fleet.latest().Unassigned,
		Staffing: r.fleet.latest().Cells, MainUsers: r.budgets.latestMainUsers(),
	}
}

// recoveries returns how often a group has been recovered. A cell's agents know better than a
// control plane that was restored from an older backup.
func (r *leadership) recoveries(id cell.ID) uint64 {
	if id == "" {
		return consensus.Recoveries(r.term)
	}
	view := r.machine.View()
	home, _ := view.Cell(id)
	most := home.Recoveries
	for a := range view.AgentsOf(id) {
		most = max(most, consensus.Recoveries(r.seenOf(a.Name).Term))
	}
	return most
}

// incarnationOf waits until an agent has settled on its Raft identity, and returns it. In a
// recovered group, an agent that has not registered may still have a superseded log.
func (r *leadership) incarnationOf(ctx context.Context, a state.Agent) (string, error) {
	for {
		seen := r.seenOf(a.Name)
		if !seen.Restarting && !seen.Standby && (seen.At != 0 || r.recoveries(a.Cell) == 0) {
			return seen.Incarnation, nil
		}
		if sleep.For(ctx, caughtUpPoll) != nil {
			return "", cell.Invalidf("name", "start the agent, and check its log for errors",
				"belongs to an agent that has not registered with its log")
		}
	}
}

// configureCells sends each cell its changed policies, and waits for all of them.
func (r *leadership) configureCells(ctx context.Context, updates map[cell.ID][]policyRef) error {
	var all errgroup.Group
	all.SetLimit(cellsConfiguredAtOnce)
	for id, changes := range updates {
		all.Go(func() error { return r.link(id).configure(ctx, changes...) })
	}
	return all.Wait()
}
