package controlserver

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/placement"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// This file holds everything that belongs to one term as the control plane's leader.
//
// A replica can lead, lose an election and lead again a minute later. Meanwhile, another leader may
// have sent the cells other policies, and agents may have died. Instead of finding and clearing
// what is outdated, each term starts with a new leadership value. Work that was started in an old
// term keeps its old value, and so cannot disturb the new one.

// leadership holds the leader's state for one term: its observations of agents, which are not
// authoritative, its links to the cells, and its background duties.
type leadership struct {
	term    uint64
	began   cell.Instant
	machine *Machine
	server  *Server
	wake    chan struct{} // holds a token when there may be work

	openings *semaphore.Weighted // see excludeOpenings

	// Each of these does one part of the leader's work.
	placer     *placer
	reconciler *reconciler
	healer     *healer
	moves      *Moves
	budgets    *budgetDivider
	fleet      *fleetManager
	dataKeys   *dataKeyIssuer
	auth       *authWatcher
	autopilot  *autopilot
	backups    *backup.Scheduler

	revocations *revocationWatcher

	erasing  sync.Map // from erasureKey to erasureWait
	outboxes outboxes
	survey   atomic.Pointer[reconcile.Survey] // the autopilot's latest, for metrics
	recovery recoveryStatus

	mu      sync.Mutex
	seen    map[command.AgentName]reconcile.Seen // each agent's latest registration
	links   map[cell.ID]*cellLink                // each delivers policies and actions to its cell
	storage map[cell.ID]*placement.Storage       // the values are immutable
}

func (s *Server) newLeadership(term uint64) *leadership {
	lead := &leadership{
		term:    term,
		began:   s.instant(),
		machine: s.machine,
		server:  s,
		wake:    make(chan struct{}, 1),
		seen:    make(map[command.AgentName]reconcile.Seen),
		links:   make(map[cell.ID]*cellLink),
		storage: make(map[cell.ID]*placement.Storage),

		openings: semaphore.NewWeighted(openingsMax),
	}

	lead.placer = &placer{server: s, leadership: lead, held: semaphore.NewWeighted(1)}
	lead.reconciler = &reconciler{
		server: s, leadership: lead, tried: map[cell.TenantID]reconcile.Tried{},
	}
	lead.healer = &healer{server: s, leadership: lead}
	lead.moves = &Moves{server: s, leadership: lead}
	lead.budgets = &budgetDivider{
		server: s, leadership: lead, dividing: semaphore.NewWeighted(1),
		divided: time.Now(), versions: map[cell.ID]budget.Version{},
	}
	lead.autopilot = &autopilot{server: s, leadership: lead, held: semaphore.NewWeighted(1)}
	lead.fleet = newFleetManager(s, lead)
	lead.dataKeys = &dataKeyIssuer{server: s, leadership: lead}
	lead.auth = newAuthWatcher(s)
	lead.backups = s.newBackupScheduler()
	lead.revocations = &revocationWatcher{machine: s.machine, recorder: lead.backups.NewRecorder()}
	return lead
}

// leading returns the current leadership, or errNotLeading.
func (s *Server) leading() (*leadership, error) {
	if lead := s.leadership.Load(); lead != nil {
		return lead, nil
	}
	return nil, errNotLeading
}

// Leads reports whether this replica serves the leader's requests. It lags the log's leadership by
// a moment, both when leadership is gained and when it is lost.
func (s *Server) Leads() bool { return s.leadership.Load() != nil }

// syncLinks creates and drops links to match the recorded cells, and returns them. A cell that has
// a new leader is sent all of its policies again.
func (lead *leadership) syncLinks() map[cell.ID]*cellLink {
	view := lead.machine.View()
	lead.mu.Lock()
	defer lead.mu.Unlock()

	for c := range view.Cells("") {
		link := lead.linkLocked(c.ID)
		leader, known := leaderIn(lead.seen, view, c.ID)
		if known && link.setLeader(leader) {
			link.reset()
		}
	}

	for id := range lead.links {
		if _, ok := view.Cell(id); !ok {
			delete(lead.links, id)
			delete(lead.storage, id)
		}
	}
	return maps.Clone(lead.links)
}

// link returns a cell's link, creating it if necessary.
func (lead *leadership) link(id cell.ID) *cellLink {
	lead.mu.Lock()
	defer lead.mu.Unlock()
	return lead.linkLocked(id)
}

func (lead *leadership) linkLocked(id cell.ID) *cellLink {
	l, ok := lead.links[id]
	if !ok {
		l = newLink(lead.server, lead, id)
		l.reset()
		lead.links[id] = l
	}
	return l
}

// resendAll makes every link send all policies again.
func (lead *leadership) resendAll() { lead.eachLink((*cellLink).reset) }

func (lead *leadership) eachLink(do func(*cellLink)) {
	lead.mu.Lock()
	defer lead.mu.Unlock()
	for _, l := range lead.links {
		do(l)
	}
}

// wakeUp makes the leader's loop run now.
func (lead *leadership) wakeUp() { trySend(lead.wake, struct{}{}) }

// lanes returns the LaneService client of a cell's leader.
func (lead *leadership) lanes(id cell.ID) rpc.LaneServiceClient {
	return lead.server.cfg.Dialer.Lanes(id, lead.agentsOf(id))
}

// tenancy returns the TenancyService client of a cell's leader.
func (lead *leadership) tenancy(id cell.ID) rpc.TenancyServiceClient {
	return lead.server.cfg.Dialer.Tenancy(id, lead.agentsOf(id))
}

// await waits until there may be work. It returns false when the leadership has ended.
func (lead *leadership) await(
	ctx context.Context, changed <-chan struct{}, tick <-chan time.Time,
) bool {
	select {
	case <-changed:
		return sleep.For(ctx, coalesceDelay) == nil
	case <-lead.wake:
		return true
	case <-tick:
		return true
	case <-ctx.Done():
		return false
	}
}

// configureCells sends each cell its changed policies, and waits for all of them.
func (lead *leadership) configureCells(ctx context.Context, updates map[cell.ID][]policyRef) error {
	var all errgroup.Group
	all.SetLimit(cellsConfiguredAtOnce)
	for id, changes := range updates {
		all.Go(func() error { return lead.link(id).configure(ctx, changes...) })
	}
	return all.Wait()
}
