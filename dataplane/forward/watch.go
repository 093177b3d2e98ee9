package forward

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/dataplane/internal/limit"
	"github.com/fairlead/fairlead/dataplane/route"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// Source streams route updates.
type Source interface {
	// Watch yields a control agent's updates from index on, until the stream or ctx ends. It yields
	// nothing after an error.
	Watch(
		ctx context.Context, agent route.Replica, index uint64,
	) iter.Seq2[*pb.WatchRoutesResponse, error]
}

// RegistrySource is a source that calls RegistryService through the clients that it returns. A
// client must reject any peer that is not a control agent. The agent's name is empty if only its
// address is known.
type RegistrySource func(agent route.Replica) rpc.RegistryServiceClient

// Watch implements [Source].
func (dial RegistrySource) Watch(
	ctx context.Context, agent route.Replica, index uint64,
) iter.Seq2[*pb.WatchRoutesResponse, error] {
	return func(yield func(*pb.WatchRoutesResponse, error) bool) {
		stream, err := dial(agent).WatchRoutes(ctx, &pb.WatchRoutesRequest{Index: index})
		if err != nil {
			yield(nil, err)
			return
		}
		defer func() { _ = stream.Close() }() // Err reports any failure

		for stream.Receive() {
			if !yield(stream.Msg(), nil) {
				return
			}
		}

		if err := stream.Err(); err != nil {
			yield(nil, err)
		}
	}
}

// The defaults of [WatchConfig], and the watcher's timing.
const (
	KeysStaleMaxDefault = time.Hour

	// silenceMax is the timeout for a stream, which should carry a heartbeat every second.
	silenceMax = 5 * time.Second
	// staleAgentGrace is how long control agents that are behind this gateway are ignored. By then,
	// a lagging agent has caught up or another one has been asked. If all are still behind, the
	// control plane was restored from a backup and its routes are authoritative.
	staleAgentGrace = 30 * time.Second
	// The file is written at most once per saveEvery for changed routes, and once per heardEvery if
	// only the time of the last heartbeat has changed.
	saveEvery  = time.Second
	heardEvery = time.Minute
	// clockSlack is how far in the future a file may be dated, to tolerate a clock that was set
	// back.
	clockSlack = 5 * time.Second

	watchDelayMin = 100 * time.Millisecond
	// A revocation must apply within 5 s of the control plane's return.
	watchDelayMax = 2 * time.Second
)

// WatchConfig configures a [Watcher].
type WatchConfig struct {
	// Source supplies the routes. Required.
	Source Source
	// Control lists the API addresses (host:port) of the initial control agents. Agents that the
	// routes name are used too, including after a restart.
	Control []string
	// Cluster is the cluster's ID. Another cluster's file is rejected.
	Cluster string
	// Path is the file that stores the routes, or empty for none. Its directory must exist.
	Path string
	// KeysStaleMax is how long API keys stay valid without contact with the control plane. Default
	// 1 h.
	KeysStaleMax time.Duration
	// Forget is called when tenants may have been deleted, with a function that identifies them. It
	// must not block.
	Forget func(gone func(cell.TenantID) bool)
	// Log receives messages for operators. Default [slog.Default].
	Log *slog.Logger
}

// Watcher keeps a gateway's routes and API keys current. It implements [gateway.Directory] and is
// safe for concurrent use.
type Watcher struct {
	cfg WatchConfig
	log *slog.Logger

	mu      sync.Mutex
	table   *route.Table
	changed chan struct{} // closed when table is replaced
	heard   time.Time     // the last contact with the control plane; zero for never
	behind  time.Time     // since when only stale agents have responded; zero otherwise
	saved   *route.Table  // the routes in the file; nil for none
	savedAt time.Time     // the value of heard in the file
}

// NewWatcher returns a watcher that starts with the routes in the file. A damaged file, or one from
// another cluster, is moved aside and logged, and the watcher starts empty. It fails if cfg is
// invalid or the file cannot be read.
func NewWatcher(cfg WatchConfig) (*Watcher, error) {
	if cfg.Source == nil {
		return nil, errors.New("gateway: Source is nil: give where routes come from")
	}
	if cfg.KeysStaleMax < 0 {
		return nil, fmt.Errorf("gateway: KeysStaleMax is %v: give 0 for the default of %v",
			cfg.KeysStaleMax, KeysStaleMaxDefault)
	}

	cfg.KeysStaleMax = cmp.Or(cfg.KeysStaleMax, KeysStaleMaxDefault)
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	w := &Watcher{cfg: cfg, log: cfg.Log, table: route.NewTable(), changed: make(chan struct{})}
	if err := w.load(); err != nil {
		return nil, err
	}
	return w, nil
}

// Table returns the current routes.
func (w *Watcher) Table() *route.Table {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.table
}

// Changed returns a channel that is closed at the next change of the routes.
func (w *Watcher) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

// Heard returns the time of the last contact with the control plane, which may come from the file.
// It is zero if there has been none.
func (w *Watcher) Heard() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.heard
}

// Terms returns a tenant's numeric limits.
func (w *Watcher) Terms(tenant cell.TenantID) tenancy.Terms { return w.Table().Terms(tenant) }

// Lookup implements [gateway.Directory]. It rejects every key after [WatchConfig.KeysStaleMax]
// without contact with the control plane.
func (w *Watcher) Lookup(hash [sha256.Size]byte) (cell.Caller, bool) {
	now := time.Now()
	w.mu.Lock()
	table, age := w.table, now.Sub(w.heard)
	w.mu.Unlock()
	if age > w.cfg.KeysStaleMax {
		return cell.Caller{}, false
	}
	return table.Lookup(route.Hash(hash), cell.InstantOf(now))
}

// Current reports whether a key that Lookup does not find is known to be invalid. It is false
// before the first contact with the control plane, and after [WatchConfig.KeysStaleMax] without
// one.
func (w *Watcher) Current() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.heard) <= w.cfg.KeysStaleMax
}

// Run keeps the routes current until ctx ends. It watches one control agent at a time, and moves to
// the next after a failure.
func (w *Watcher) Run(ctx context.Context) {
	var saver sync.WaitGroup
	saver.Go(func() { w.persist(ctx) })
	defer saver.Wait()

	for failures, turn := 0, rand.IntN(1<<16); ctx.Err() == nil; turn++ {
		agents := w.agents()
		if len(agents) > 0 {
			agent := agents[turn%len(agents)]
			heard, err := w.follow(ctx, agent)
			if ctx.Err() != nil {
				return
			}

			switch {
			case heard:
				failures = 0
				w.log.InfoContext(ctx, "now receiving routes from another control agent",
					"left", agent.Address, "error", err)
			case failures == len(agents)-1: // every agent has failed once
				w.log.WarnContext(ctx, "no control agent is sending routes; using the known "+
					"routes and retrying", "last", agent.Address, "error", err)
			}
		}

		failures++
		jittered := rand.N(limit.Backoff(failures, watchDelayMin, watchDelayMax))
		_ = sleep.For(ctx, jittered+time.Millisecond)
	}
}

// agents returns the control agents in the routes, followed by the configured ones.
func (w *Watcher) agents() []route.Replica {
	out := slices.Clone(w.Table().Control())
	for _, address := range w.cfg.Control {
		if !slices.ContainsFunc(out, func(r route.Replica) bool { return r.Address == address }) {
			out = append(out, route.Replica{Address: address})
		}
	}
	return out
}

// The causes with which the watcher ends a stream.
var (
	errSilent = errors.New("gateway: a control agent stopped sending heartbeats")
	errBehind = errors.New("gateway: a control agent is behind this gateway")
)

// follow applies one agent's updates until its stream ends, and reports whether any was applied.
func (w *Watcher) follow(ctx context.Context, agent route.Replica) (heard bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(silenceMax, func() { cancel(errSilent) })
	defer silence.Stop()
	defer w.abandon()

	for msg, err := range w.cfg.Source.Watch(ctx, agent, resumeIndex(w.Table())) {
		if err != nil {
			if cause := context.Cause(ctx); errors.Is(cause, errSilent) {
				err = cause
			}
			return heard, err
		}

		silence.Reset(silenceMax)
		if err := w.apply(updateOf(msg)); err != nil {
			return heard, err
		}
		heard = true
	}
	return heard, errors.New("gateway: the control agent ended the stream")
}

// apply applies an update. It returns errBehind if the update comes from an agent with older
// routes, which could revive revoked API keys.
func (w *Watcher) apply(u route.Update) error {
	now := time.Now()
	table, err := w.admit(u, now)
	if err != nil {
		return err
	}

	// This may visit every tenant, so it runs without the lock that all requests take. Only this
	// goroutine replaces the table.
	next := table.Apply(u)
	if w.cfg.Forget != nil && (u.Complete || len(u.TenantsRemoved) > 0) {
		w.cfg.Forget(func(id cell.TenantID) bool {
			_, exists := next.Lane(id)
			return !exists
		})
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.heard = now

	if next != w.table {
		w.table = next
		close(w.changed)
		w.changed = make(chan struct{})
	}
	return nil
}

// admit returns the table that u applies to, or errBehind.
func (w *Watcher) admit(u route.Update, now time.Time) (*route.Table, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case u.Index >= w.table.Index():
		w.behind = time.Time{}
	case w.table.Beginning(): // the start of this snapshot was already accepted
	case w.behind.IsZero():
		w.behind = now
		return nil, errBehind
	case now.Sub(w.behind) < staleAgentGrace || !u.Reset:
		return nil, errBehind
	default:
		w.log.Warn("the control plane was restored from a backup; adopting its routes",
			"known", w.table.Index(), "now", u.Index)
	}
	return w.table, nil
}

// abandon discards a partially received snapshot.
func (w *Watcher) abandon() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.table = w.table.Abandon()
}

func updateOf(m *pb.WatchRoutesResponse) route.Update {
	u := route.Update{
		Index: m.GetIndex(), Reset: m.GetReset_(), Complete: m.GetComplete(),
		KeysRemoved: m.GetKeysRemoved(),
		Control:     wire.Each(m.GetControl(), replicaOf), FeatureLevel: int(m.GetFeatureLevel()),
	}
	for _, k := range m.GetKeys() {
		if len(k.GetHash()) != len(route.Hash{}) {
			continue // a hash scheme that this release does not know
		}

		key := route.Key{
			Hash: route.Hash(k.GetHash()),
			Caller: cell.Caller{
				Key: k.GetId(), Tenant: cell.TenantID(k.GetTenant()),
				Organization: cell.OrganizationID(k.GetOrganization()),
			},
			Expires: wire.Instant(k.GetExpireTime()),
		}

		for _, p := range k.GetPermissions() {
			if p > 0 && p <= math.MaxUint8 {
				key.Caller.Permissions = append(key.Caller.Permissions, cell.Permission(p))
			}
		}

		key.Caller.Operations = wire.Names[cell.Operation](k.GetOperations())
		u.Keys = append(u.Keys, key)
	}

	var terms termsCache
	u.Lanes = slices.Grow(u.Lanes, len(m.GetLanes()))
	for _, l := range m.GetLanes() {
		u.Lanes = append(u.Lanes, route.Lane{
			Tenant: cell.TenantID(l.GetTenant()), Cell: cell.ID(l.GetCell()),
			Epoch: cell.Epoch(l.GetEpoch()), BatchCell: cell.ID(l.GetBatchCell()),
			BatchEpoch: cell.Epoch(l.GetBatchEpoch()), Terms: terms.of(l.GetTerms()),
			Organization: cell.OrganizationID(l.GetOrganization()),
		})
	}

	u.TenantsRemoved = wire.Names[cell.TenantID](m.GetTenantsRemoved())
	for _, c := range m.GetCells() {
		created := wire.Instant(c.GetCreateTime())
		u.Cells = append(u.Cells, route.Cell{
			Created: created, Dedicated: c.GetDedicated(), WorkerLabels: c.GetWorkerLabels(),
			Groups: int(c.GetWorkerGroups()),
			// The enum values match
			Name: cell.ID(c.GetName()), Phase: route.Phase(c.GetPhase()),
			Replicas: wire.Each(c.GetReplicas(), replicaOf),
		})
	}

	u.CellsRemoved = wire.Names[cell.ID](m.GetCellsRemoved())
	return u
}

// termsCache holds the first few distinct terms of a message. Tenants on one plan have the same
// terms, which are then parsed and stored once.
type termsCache struct {
	named  []map[string]int64
	parsed []*tenancy.Terms
}

func (c *termsCache) of(named map[string]int64) *tenancy.Terms {
	const rememberedMax = 16
	for i, known := range c.named {
		if maps.Equal(known, named) {
			return c.parsed[i]
		}
	}
	terms := termsOf(named)
	if len(c.named) < rememberedMax {
		c.named, c.parsed = append(c.named, named), append(c.parsed, terms)
	}
	return terms
}

// termsOf ignores unknown terms, which a later release may have added.
func termsOf(named map[string]int64) *tenancy.Terms {
	if len(named) == 0 {
		return nil
	}
	known, _ := tenancy.ParseTerms("terms", named)
	return new(known.Onto(tenancy.Terms{}))
}

func replicaOf(a *pb.Agent) route.Replica {
	return route.Replica{Name: a.GetName(), Address: a.GetApiAddress()}
}
