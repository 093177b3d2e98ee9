package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// This file is the life of one replica: Open, Lead, Propose and Close.
//
// The Raft library replicates a log, but leaves questions open that decide whether a job is lost.
// A new leader may not have applied the earlier leaders' entries yet, so Lead returns only once it
// has. A proposal that fails may still be committed by the next leader, so Propose tells
// ErrNotApplied from ErrUnknown. A failed disk cannot be trusted again, so fatal stops the replica.
//
// Suppose that a leader of three replicas proposes an entry. It syncs the entry while it sends it
// to both followers. Once it and one follower have it on disk, the entry is committed. The state
// machine applies it (machine.go), and that completes the proposal with the result. If the leader
// loses its majority before that, collectFailures completes the proposal with ErrUnknown.

// Group is one replica of a raft group, open on its directory. All methods may be called from any
// goroutine.
type Group struct {
	cfg     Config
	logger  *slog.Logger
	files   files
	machine *machine
	raft    *raft.Raft
	network *network // nil with one voter in one process

	proposals *proposalSet
	collect   chan *Proposal // handed to raft, in the order of the log

	leading    leadership
	service    service
	verifier   verifier
	clocks     *clocks
	snapshots  snapshotter
	purges     purgeBatch
	disks      diskSizes
	mismatches atomic.Uint64

	// These two channels have a capacity of one. They are locks that a caller can stop waiting for.
	changes      chan struct{} // held during a membership change, transfer or restore
	transfers    chan struct{} // held while Raft has a transfer, and after endTransfers
	transferTerm uint64        // the term in which the last transfer ended; guarded by changes

	failure atomic.Pointer[error]
	failed  chan struct{} // closed when the store has failed

	// Goroutines end in two waves, because some need Raft and Raft needs the others.
	stop     chan struct{}  // closed by Close when nothing is in flight any more
	running  sync.WaitGroup // the goroutines that end before Raft, on stop
	ended    chan struct{}  // closed when Raft has stopped or must not be used
	watching sync.WaitGroup // the goroutines that end after Raft

	closeOnce sync.Once
	closeErr  error
}

// installsAlarm is the number of consecutive snapshot installs that indicates a stuck replica.
const installsAlarm = 3

// Open opens the group in cfg.Dir, or creates it if the directory is empty. Without a Transport,
// cfg.ID is the new group's only voter. With one, the replica is a member of cfg.Voters or, if that
// is empty, waits to be added. Open returns once the newest snapshot is restored; Ready waits for
// the log replay too. If the error wraps ErrLocked, ErrCorrupt or ErrForeign, nothing was deleted
// and nothing but a damaged payload was overwritten: see [Salvager].
func Open(cfg Config, sm StateMachine) (*Group, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, errors.Join(fmt.Errorf("consensus configuration: %w", err), closeTransport(cfg))
	}

	g := newGroup(cfg)
	if err := g.files.open(cfg, g.fatal); err != nil {
		return nil, fmt.Errorf("open %s: %w", cfg.Dir, errors.Join(err, closeTransport(cfg)))
	}
	if err := g.start(sm); err != nil {
		return nil, fmt.Errorf("open %s: %w", cfg.Dir, errors.Join(err, g.files.close()))
	}
	return g, nil
}

func newGroup(cfg Config) *Group {
	return &Group{
		cfg:       cfg,
		clocks:    newClocks(cfg.Wall),
		logger:    cfg.Logger.With("replica", cfg.ID),
		proposals: newProposalSet(cfg.ProposalsMax),
		collect:   make(chan *Proposal, cfg.ProposalsMax),
		changes:   make(chan struct{}, 1),
		transfers: make(chan struct{}, 1),
		failed:    make(chan struct{}),
		stop:      make(chan struct{}),
		ended:     make(chan struct{}),
	}
}

// closeTransport is for the failures of Open, which owns the transport even then.
func closeTransport(cfg Config) error {
	if cfg.Transport == nil {
		return nil
	}
	return cfg.Transport.Close()
}

// start builds the raft node and the goroutines around it.
func (g *Group) start(sm StateMachine) error {
	if err := g.files.identify(g.cfg.ID); err != nil {
		return errors.Join(err, closeTransport(g.cfg))
	}
	if usedBefore := g.files.identified || !g.files.fresh; usedBefore {
		raise(&g.files.guard.unseen, g.files.end+1) // a torn write may follow the last entry
	}

	// Raft restores the newest snapshot as it starts, so everything that it calls must be ready.
	g.attachMachine(sm)
	onElected := func() {}
	if g.cfg.Transport != nil {
		if err := g.attachNetwork(); err != nil {
			return errors.Join(err, g.network.Close())
		}
		onElected = g.network.forget
	}
	g.leading.init(onElected)
	g.verifier.init()

	leaderChanges := make(chan bool, 1)
	node, err := newNode(g.cfg, &g.files, g.machine, g.network, leaderChanges)
	if err != nil {
		if g.network != nil {
			err = errors.Join(err, g.network.Close())
		}
		return err
	}

	g.raft = node
	g.machine.running.Store(true)
	g.startGoroutines(leaderChanges)
	return nil
}

// attachMachine connects the state machine to the log's files and to the snapshotter.
func (g *Group) attachMachine(sm StateMachine) {
	g.snapshots.init(g.cfg, g.files.snapshots, g.files.replayBytes)
	g.snapshots.sizes = g.files.guard.sizes
	g.snapshots.barrier = g.barrier
	g.files.reserve.fill(g.snapshots.next(0))

	g.machine = &machine{
		sm: sm, proposals: g.proposals, onApply: g.applied, onInstall: g.installed,
	}
	if borrower, ok := sm.(Borrower); ok {
		g.files.lendTo(borrower)
		g.snapshots.borrower = borrower
	}
	if salvager, ok := sm.(Salvager); ok {
		g.prepareSalvage(salvager)
	}
}

// attachNetwork sets up what only a replica with peers needs. It sets g.network even if it fails.
func (g *Group) attachNetwork() error {
	g.network = newNetwork(g.cfg, g.answerPeer, g.Incarnation())
	g.network.refused = g.snapshots.refuse
	g.network.checkSpace = g.checkSpace

	g.files.snapshots.unreadable = g.snapshots.refuse // Raft would try to send it forever
	g.files.guard.deletable = g.deletable
	g.files.guard.alone = g.hasNoSuccessor
	return g.guardRequests()
}

// startGoroutines starts the goroutines that Close waits for.
func (g *Group) startGoroutines(leaderChanges chan bool) {
	g.watching.Go(func() { g.leading.watch(leaderChanges, g.ended) })
	g.running.Go(func() { g.leading.confirm(g.raft, g.barrier, g.replayed, g.logger, g.stop) })
	g.running.Go(func() { g.snapshots.run(g.raft, g.machine, g.files.guard, g.logger, g.stop) })
	g.running.Go(g.collectFailures)
	g.running.Go(g.upkeep)
	if g.network == nil {
		return
	}

	g.network.node.Store(g.raft)
	g.running.Go(func() { g.verifier.run(g) })
	g.running.Go(g.watchClocks)
	g.running.Go(g.proposeCheckpoints)
	g.watching.Go(g.network.serve)
	g.watching.Go(g.watchPeers)
}

// replayed is called when a leader has applied its log, before it serves.
func (g *Group) replayed() {
	g.files.guard.release()
	g.reviewSalvage()
	g.checkClockBeforeServing()
}

// upkeep maintains the disk reserve and ends the process if the directory disappears, even while
// the log is idle.
func (g *Group) upkeep() {
	tick := time.NewTicker(upkeepEvery)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
			if err := g.files.presence.mark.check(); errors.Is(err, ErrGone) {
				_ = g.files.guard.fail("look for the state directory", err)
				return
			}
		case <-g.files.reserve.wake:
		case <-g.stop:
			return
		}

		g.reviewSalvage()
		g.files.guard.resumeCompaction()

		applied := g.machine.applied.Load()
		g.files.reserve.fill(g.snapshots.next(applied))

		members := g.raft.GetConfiguration().Configuration().Servers
		g.snapshots.stagger(members, raft.ServerID(g.cfg.ID))
		g.snapshots.tidy(applied)
	}
}

// awaitTime waits for a timer or a ticker. It returns false if the group closes first.
func (g *Group) awaitTime(due <-chan time.Time) bool {
	select {
	case <-due:
		return true
	case <-g.stop:
		return false
	}
}

// signal wakes the reader of a channel of capacity one. It never blocks.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// applied is called after each entry is applied.
func (g *Group) applied(index uint64, applied int64) {
	g.files.guard.applied(index)
	g.snapshots.consider(applied)
}

// installed is called after a snapshot replaces the state. An error means that no usable state
// remains.
func (g *Group) installed(err error) {
	if err != nil {
		_ = g.files.guard.fail("restore snapshot", classify(err))
		return
	}

	raise(&g.files.guard.unseen, g.files.snapshots.lastEntry().index)
	g.snapshots.restart(g.machine.applied.Load())

	if n := g.files.guard.installs.Add(1); n >= installsAlarm {
		g.logger.Error("replica keeps installing snapshots without applying entries; restart it, "+
			"or empty its directory",
			"installs", n)
	}
}

// Propose submits data to the log. It blocks only while ProposalsMax proposals are unfinished, or
// while a nearly full disk needs a snapshot. A goroutine's proposals enter the log in call order.
// The group retains data, so the caller must not modify it.
func (g *Group) Propose(data []byte) *Proposal {
	p := &Proposal{done: make(chan struct{})}
	if len(data) > g.cfg.EntryBytesMax {
		p.end(nil, 0, fmt.Errorf("%w: %w: %d bytes, at most %d; propose less at once",
			ErrNotApplied, ErrTooLarge, len(data), g.cfg.EntryBytesMax))
		return p
	}

	g.awaitSpace()
	if err := g.proposals.add(p); err != nil {
		p.end(nil, 0, fmt.Errorf("%w: %w", ErrNotApplied, err))
		return p
	}

	// Raft's queue holds more than ProposalsMax entries, so this does not block.
	p.future = g.raft.ApplyLog(raft.Log{Data: data, Extensions: encodeProposalID(p.id)}, 0)
	select {
	case g.collect <- p:
	case <-g.failed:
	}
	return p
}

// barrier commits an empty entry and waits until it is applied. It counts as a proposal, so that
// holding proposals stops the log.
func (g *Group) barrier() error {
	p := &Proposal{done: make(chan struct{})}
	if err := g.proposals.add(p); err != nil {
		return fmt.Errorf("%w: %w", ErrNotApplied, err)
	}
	defer g.proposals.finish(p.id, nil, 0, nil)
	return proposalError(g.raft.Barrier(barrierMax).Error())
}

// collectFailures completes the proposals that Raft rejected. The state machine's goroutine
// completes applied ones.
func (g *Group) collectFailures() {
	for {
		select {
		case <-g.stop:
			return
		case p := <-g.collect:
			if err := p.future.Error(); err != nil {
				g.proposals.finish(p.id, nil, 0, proposalError(err))
			}
		}
	}
}

// Ready waits until this replica leads the group and has applied everything that was in the log
// when its term began. It returns ErrClosed when the group closes, the store's failure when it
// failed, and ctx's error when ctx ends first.
func (g *Group) Ready(ctx context.Context) error {
	_, _, err := g.Lead(ctx)
	return err
}

// Lead waits like Ready. It returns the term and a channel that is closed when readiness ends,
// because leadership was lost, the group closed or failed, or Restore replaced the state. Earlier
// reads and decisions are then stale, and the caller must call Lead again.
func (g *Group) Lead(ctx context.Context) (term uint64, lost <-chan struct{}, err error) {
	for {
		// The channel is taken before the checks, so that a change during them is not missed.
		changed := g.leading.changed()
		if err := g.failure.Load(); err != nil {
			return 0, nil, *err
		}

		select {
		case <-g.stop:
			return 0, nil, ErrClosed
		default:
		}

		if term, lost, ok := g.leading.ready(g.raft); ok {
			return term, lost, nil
		}

		select {
		case <-changed:
		case <-g.failed:
		case <-g.stop:
		case <-ctx.Done():
			return 0, nil, fmt.Errorf("wait for leadership: %w", context.Cause(ctx))
		}
	}
}

// SnapshotNow takes a snapshot and waits for it to be durable. It returns ErrNothingNew when
// nothing was applied since Open. When ctx ends first the snapshot goes on.
func (g *Group) SnapshotNow(ctx context.Context) error {
	return g.snapshots.request(ctx, g.stop)
}

// fatal stops a replica whose store has failed or has diverged. The replica disconnects first,
// because no other takes over while its heartbeats arrive.
func (g *Group) fatal(err error) {
	first := g.failure.CompareAndSwap(nil, &err)
	if !first {
		return
	}

	close(g.failed)
	if g.network != nil {
		_ = g.network.Close()
	}

	g.leading.end()
	g.proposals.fail(err)
	g.cfg.OnFatal(err)
}

// Close rejects new proposals, waits for those in flight, tries to transfer leadership, waits a
// limited time for any pending transfer, stops Raft and closes the directory. After a store failure
// it returns that failure immediately, because a hung store would block it and the process is about
// to exit.
func (g *Group) Close() error {
	g.closeOnce.Do(func() { g.closeErr = g.close() })
	return g.closeErr
}

func (g *Group) close() error {
	g.proposals.drain()
	g.files.snapshots.closing.Store(true)

	// Handing leadership over spares the other replicas an election timeout.
	if g.network != nil && g.failure.Load() == nil {
		//nolint:forbidigo // Close has none
		ctx, cancel := context.WithTimeout(context.Background(), 2*g.cfg.ElectionTimeout)
		g.handOver(ctx)
		cancel()
	}

	close(g.stop)
	g.leading.end()

	// After a failure nothing is waited for, because any goroutine may be stuck on the disk.
	if err := g.failure.Load(); err != nil {
		g.raft.Shutdown()
		close(g.ended)
		return *err
	}

	g.running.Wait()
	err := g.shutdown()
	close(g.ended) // not earlier: Raft blocks unless its notifications are read
	g.watching.Wait()

	// An aborted snapshot has freed its space, which the next start may need.
	g.files.reserve.fill(g.snapshots.next(g.machine.applied.Load()))
	return errors.Join(err, g.files.close())
}

// shutdown stops Raft. It closes connections first, because Raft waits for sends in progress. Raft
// writes nothing once it returns, but a read may still be under way: see guard.failRead.
func (g *Group) shutdown() error {
	g.endTransfers()

	stopped := g.raft.Shutdown()
	if g.network != nil {
		_ = g.network.Close()
	}
	return stopped.Error()
}
