package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// sim is a real Raft group with real files and default timeouts, on the fake clock of a synctest
// bubble. Only the test's goroutine starts and stops replicas.
type sim struct {
	t         *testing.T
	net       *simNet
	sleep     func(time.Duration) // on the bubble's clock
	root      string
	configure func(*Config)
	dirs      map[string]string
	number    atomic.Uint64 // the last number proposed
	calls     sync.WaitGroup

	mu       sync.Mutex
	replicas map[string]*simReplica
	outcomes map[uint64]error           // by number
	copies   map[uint64]map[string]bool // the replicas that have synced each number
	history  map[uint64]simStep         // by index, as first applied by any replica
}

// simStep is an applied entry and the number of entries applied up to it.
type simStep struct{ number, count uint64 }

// simReplica is one run of a replica, and its state machine.
type simReplica struct {
	*ledger
	sim   *sim
	id    string
	group *Group

	latency        atomic.Int64 // per disk write
	restoreLatency atomic.Int64
	// unchecked is set when the replica has lost power or was damaged on purpose.
	unchecked atomic.Bool
}

// simulate runs test with the voters a, b and c.
func simulate(t *testing.T, configure func(*Config), test func(*sim)) {
	t.Helper()
	root := memoryDir(t) // the simulation supplies the latency of syncs
	synctest.Test(t, func(t *testing.T) {
		s := &sim{
			t: t, net: newSimNet(time.Sleep), sleep: time.Sleep, root: root, configure: configure,
			dirs: map[string]string{}, replicas: map[string]*simReplica{},
			outcomes: map[uint64]error{},
			copies:   map[uint64]map[string]bool{}, history: map[uint64]simStep{},
		}
		defer s.close()
		voters := votersNamed("a", "b", "c")
		for _, p := range voters {
			s.start(p.ID, voters...)
		}
		s.commit()
		test(s)
	})
}

// close stops everything. The bubble then fails the test if a goroutine is left.
func (s *sim) close() {
	s.net.healLinks()
	for _, r := range s.running() {
		s.stop(r)
	}
	s.calls.Wait()
	s.sleep(time.Minute)
}

func (s *sim) config(id string) Config {
	if s.dirs[id] == "" {
		s.dirs[id] = filepath.Join(s.root, id)
	}
	cfg := Config{
		Dir: s.dirs[id], ID: id, Advertise: id, SegmentBytes: 64 << 10, TrailingLogs: 4,
		Logger: slog.New(slog.DiscardHandler),
	}
	if s.configure != nil {
		s.configure(&cfg)
	}
	return cfg
}

func (s *sim) start(id string, voters ...Peer) *simReplica {
	r := &simReplica{ledger: newLedger(), sim: s, id: id}
	cfg := s.config(id)
	listener := s.net.listenAs(id, cfg.Advertise)
	cfg.Transport, cfg.Voters = simTransport{listener, s.net}, voters
	cfg.OnFatal = func(err error) {
		if !r.unchecked.Load() {
			s.t.Errorf("%s stopped: %v", id, err)
		}
	}
	r.group = newGroup(cfg.withDefaults())
	files := &r.group.files
	s.must(files.open(r.group.cfg, r.group.fatal))
	files.guard.log, files.guard.stable = simLog{files.log, r}, simVotes{files.votes, r}
	s.must(r.group.start(r))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicas[id] = r
	return r
}

func (s *sim) stop(r *simReplica) {
	s.mu.Lock()
	delete(s.replicas, r.id)
	s.mu.Unlock()
	s.must(closeFully(r.group))
}

// cutPower stops replicas at the same instant. They lose every write that has not completed.
func (s *sim) cutPower(replicas ...*simReplica) {
	synctest.Wait()
	for _, r := range replicas {
		r.unchecked.Store(true)
		s.dirs[r.id] += "+"
		s.must(os.CopyFS(s.dirs[r.id], os.DirFS(r.group.cfg.Dir)))
	}
	for _, r := range replicas {
		r.group.network.Close()
	}
	for _, r := range replicas {
		s.stop(r)
		s.must(os.RemoveAll(r.group.cfg.Dir))
	}
}

func (s *sim) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *sim) running(except ...*simReplica) (all []*simReplica) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.replicas)) {
		if !slices.Contains(except, s.replicas[id]) {
			all = append(all, s.replicas[id])
		}
	}
	return all
}

// holdsWithin polls a condition a thousand times, and reports whether it came to hold.
func (s *sim) holdsWithin(limit time.Duration, holds func() bool) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); s.sleep(limit / 1000) {
		if holds() {
			return true
		}
	}
	return false
}

func (s *sim) await(what string, holds func() bool) {
	s.t.Helper()
	if s.holdsWithin(time.Minute, holds) {
		return
	}
	for _, r := range s.running() {
		s.t.Logf("%+v", r.group.Stats())
	}
	s.t.Fatalf("timed out waiting until %s", what)
}

func (r *simReplica) leads() bool {
	_, _, ok := r.group.leading.ready(r.group.raft)
	return ok
}

// currentLeader returns a replica that considers itself the ready leader, or nil.
func (s *sim) currentLeader() *simReplica {
	for _, r := range s.running() {
		if r.leads() {
			return r
		}
	}
	return nil
}

// propose proposes a new number and records the outcome.
func (r *simReplica) propose() error {
	s := r.sim
	number := s.number.Add(1)
	p := r.group.Propose(ledgerEntry(number, int(number%8)*100))
	<-p.Done()
	if r.unchecked.Load() {
		return p.err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outcomes[number] = p.err
	if p.err == nil && len(s.copies[number]) < min(2, r.group.network.voters()) {
		s.t.Errorf("%s acknowledged entry %d, which only %v had synced",
			r.id, p.index, s.copies[number])
	}
	return p.err
}

// commit waits until a proposal succeeds, and returns the leader.
func (s *sim) commit() (leader *simReplica) {
	s.t.Helper()
	s.await("a proposal succeeds", func() bool {
		leader = s.currentLeader()
		return leader != nil && leader.propose() == nil
	})
	return leader
}

// settle waits until all replicas have applied a new entry, and returns the leader.
func (s *sim) settle() *simReplica {
	s.t.Helper()
	leader := s.commit()
	index := leader.lastIndex()
	for _, r := range s.running() {
		s.await(r.id+" has caught up", func() bool { return r.lastIndex() >= index })
	}
	return leader
}

// elect hands leadership to r.
func (s *sim) elect(r *simReplica) {
	s.t.Helper()
	s.await(r.id+" serves as the leader", func() bool {
		if leader := s.currentLeader(); leader != nil {
			_ = leader.group.Transfer(s.t.Context(), r.id) // retried
		}
		return s.holdsWithin(10*time.Second, func() bool { return s.currentLeader() != nil }) &&
			r.leads() && r.propose() == nil
	})
}

// background starts an operation that faults may cause to fail.
func (s *sim) background(call func(context.Context) error) {
	s.calls.Go(func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
		defer cancel()
		_ = call(ctx)
	})
}

// checkOutcomes checks that every replica has all acknowledged proposals and no rejected one.
func (s *sim) checkOutcomes() {
	s.settle()
	s.mu.Lock()
	outcomes := maps.Clone(s.outcomes)
	s.mu.Unlock()
	for _, r := range s.running() {
		for number, err := range outcomes {
			if !errors.Is(err, ErrUnknown) && r.has(number) != (err == nil) {
				s.t.Fatalf("%s: applied %d = %v, but its outcome was %v",
					r.id, number, r.has(number), err)
			}
		}
	}
}

// Apply checks each entry at once, because a later snapshot could hide a divergence.
func (r *simReplica) Apply(index uint64, data []byte) any {
	result := r.ledger.Apply(index, data)
	if r.unchecked.Load() {
		return result
	}
	s, fault := r.sim, r.fault
	step := simStep{binary.BigEndian.Uint64(data), uint64(len(r.numbers))}
	s.mu.Lock()
	defer s.mu.Unlock()
	if first, ok := s.history[index]; !ok {
		s.history[index] = step
	} else if first != step {
		fault = fmt.Errorf("entry %d is %+v, but %+v on another replica", index, step, first)
	}
	if fault != nil && !s.t.Failed() {
		s.t.Errorf("%s diverged: %v", r.id, fault)
	}
	return result
}

func (r *simReplica) Restore(from io.Reader) error {
	r.sim.sleep(time.Duration(r.restoreLatency.Load()))
	return r.ledger.Restore(from)
}

func (r *simReplica) awaitDisk() {
	r.sim.sleep(time.Millisecond + time.Duration(r.latency.Load()))
}

// simLog delays a write before it reaches the files, so that a power cut can lose it.
type simLog struct {
	*segmentLog
	replica *simReplica
}

func (l simLog) StoreLogs(entries []*raft.Log) error {
	l.replica.awaitDisk()
	s := l.replica.sim
	s.mu.Lock()
	for _, e := range entries {
		if e.Type != raft.LogCommand {
			continue
		}
		number := binary.BigEndian.Uint64(e.Data)
		if s.copies[number] == nil {
			s.copies[number] = map[string]bool{}
		}
		s.copies[number][l.replica.id] = true
	}
	s.mu.Unlock()
	return l.segmentLog.StoreLogs(entries)
}

func (l simLog) DeleteRange(low, high uint64) error {
	l.replica.awaitDisk()
	return l.segmentLog.DeleteRange(low, high)
}

// simVotes is like simLog, for terms and votes.
type simVotes struct {
	raft.StableStore
	replica *simReplica
}

func (v simVotes) Set(key, value []byte) error {
	v.replica.awaitDisk()
	return v.StableStore.Set(key, value)
}
