package consensus

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/clock"
)

const (
	// clockRequest is the first byte of a connection that requests the time. Raft's own message
	// types are small numbers, so they cannot be taken for it.
	clockRequest = 0xC1
	clockBytes   = 8 // response size: big-endian Unix nanoseconds

	// clocksEvery is the interval between clock comparisons. clockCheckInterval is the interval at
	// which a replica checks whether its own clock was set, which triggers an immediate comparison.
	clocksEvery        = 10 * time.Second
	clockCheckInterval = time.Second
	// clockTimeout limits one time request. A new leader proceeds without the replicas that exceed
	// it.
	clockTimeout = 500 * time.Millisecond
	// clockRetryDelay is the delay before retrying a replica that does not support time requests.
	clockRetryDelay = time.Minute
	// clockTransferAttempts is how many times a leader with a wrong clock tries to transfer
	// leadership, twice per election timeout, before it serves anyway. Inaccurate delays do less
	// harm than an unavailable log.
	clockTransferAttempts = 20
)

// clocks compares this replica's clock with those of the other voters, so that a wrong one is known
// before its time gets into the log.
type clocks struct {
	wall  func() time.Time
	start time.Time

	mu     sync.Mutex
	jury   clock.Jury
	ahead  map[raft.ServerID]time.Duration // how far the others' clocks were ahead of this one
	silent map[raft.ServerID]time.Time     // when each replica last rejected a time request
}

func newClocks(wall func() time.Time) *clocks {
	return &clocks{
		wall: wall, start: time.Now(), ahead: make(map[raft.ServerID]time.Duration),
		silent: make(map[raft.ServerID]time.Time),
	}
}

func (c *clocks) read() clock.Reading {
	return clock.Reading{Wall: cell.InstantOf(c.wall()), Steady: time.Since(c.start)}
}

// status returns the result of comparing this clock with the others.
func (c *clocks) status() (clock.Status, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jury.Status()
}

func (c *clocks) doubts() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jury.Doubts(c.read())
}

// answerPeer serves a connection that began with a time request. Reports may follow.
func (g *Group) answerPeer(conn net.Conn) {
	//nolint:gosec // read back the same
	_, err := conn.Write(binary.BigEndian.AppendUint64(nil, uint64(g.clocks.wall().UnixNano())))
	if err == nil {
		g.answerReports(conn)
	}
}

// answeringConn is an accepted connection that intercepts time requests. To Raft, such a connection
// appears closed.
type answeringConn struct {
	net.Conn
	answer func(net.Conn)
	begun  bool
}

// Read implements net.Conn. Raft reads a connection from one goroutine.
func (c *answeringConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.begun || n == 0 {
		return n, err
	}
	c.begun = true
	if b[0] != clockRequest {
		return n, err
	}
	c.answer(c.Conn)
	return 0, io.EOF
}

// askClock returns how far a replica's clock is ahead. silent is true if the replica does not
// support the request.
func (g *Group) askClock(at raft.ServerAddress) (ahead time.Duration, silent bool, err error) {
	conn, err := g.network.streams.Dial(at, clockTimeout)
	if err != nil {
		return 0, false, err
	}
	defer conn.Close() //nolint:errcheck // everything that was asked has been answered

	if err := conn.SetDeadline(time.Now().Add(clockTimeout)); err != nil {
		return 0, false, err
	}

	began := time.Now()
	mine := g.clocks.wall()
	if _, err := conn.Write([]byte{clockRequest}); err != nil {
		return 0, false, err
	}

	var answer [clockBytes]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return 0, time.Since(began) < clockTimeout, err
	}

	theirs := time.Unix(0, int64(binary.BigEndian.Uint64(answer[:]))) //nolint:gosec // as it was written
	return theirs.Round(0).Sub(mine.Round(0)) - time.Since(began)/2, false, nil
}

// clockResponse is the result of one time request.
type clockResponse struct {
	ahead time.Duration
	err   error
}

// compareClocks asks every other voter for the time. It returns once the responses show whose clock
// is wrong, or no more are expected.
func (g *Group) compareClocks() {
	servers := g.raft.GetConfiguration().Configuration().Servers
	answers := make(chan clockResponse, len(servers))
	voters, asked := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}

		voters++
		if s.ID == g.files.owner || g.clocks.isSilent(s.ID) {
			continue
		}

		asked++
		g.running.Go(func() { // safe: the caller is also counted in running
			ahead, silent, err := g.askClock(peerAddress(s.ID, s.Address))
			g.clocks.note(s.ID, ahead, silent, err)
			answers <- clockResponse{ahead, err}
		})
	}

	var others []time.Duration
	for range asked {
		select {
		case response := <-answers:
			if response.err != nil {
				continue
			}
			others = append(others, response.ahead)
			if status, _ := clock.Judge(voters, others); status != clock.Unknown {
				g.clocks.hear(voters, others)
				return
			}
		case <-g.stop:
			return
		}
	}
}

func (c *clocks) isSilent(id raft.ServerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.silent[id]
	return ok && time.Since(at) < clockRetryDelay
}

func (c *clocks) note(id raft.ServerID, ahead time.Duration, silent bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.ahead, id)
	delete(c.silent, id)
	switch {
	case err == nil:
		c.ahead[id] = ahead
	case silent:
		c.silent[id] = time.Now()
	}
}

func (c *clocks) hear(voters int, others []time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jury.Hear(c.read(), voters, others)
}

// watchClocks compares clocks until the group closes: every clocksEvery, and every
// clockCheckInterval while this replica's is not known to be right. A leader whose clock turns out
// to be wrong hands over.
func (g *Group) watchClocks() {
	tick := time.NewTicker(clockCheckInterval)
	defer tick.Stop()
	var compared, passed time.Time
	for g.awaitTime(tick.C) {
		before, _ := g.clocks.status()
		if before == clock.Right && !g.clocks.doubts() && time.Since(compared) < clocksEvery {
			continue
		}

		compared = time.Now()
		g.compareClocks()
		status, off := g.clocks.status()
		switch {
		case status == clock.Wrong && before != status:
			g.logger.Error("clock is wrong; this replica will not lead until it is corrected",
				"ahead", off)
		case status == clock.Right && before == clock.Wrong:
			g.logger.Info("clock is correct again")
		}

		if status == clock.Wrong && time.Since(passed) >= clocksEvery &&
			g.raft.State() == raft.Leader {
			passed = time.Now()
			g.transferForClock(off)
		}
	}
}

// transferForClock transfers leadership because this replica's clock is wrong, and reports whether
// it succeeded.
func (g *Group) transferForClock(off time.Duration) bool {
	//nolint:forbidigo // of no call
	ctx, cancel := context.WithTimeout(context.Background(), 2*g.cfg.ElectionTimeout)
	defer cancel()
	err := g.transferUnready(ctx)
	if g.raft.State() != raft.Leader {
		g.logger.Warn("clock is wrong; another replica took leadership", "ahead", off)
		return true
	}
	g.logger.Warn("clock is wrong, and no other replica took leadership", "ahead", off, "error", err)
	return false
}

// transferUnready is Transfer for a leader that does not serve yet.
func (g *Group) transferUnready(ctx context.Context) error {
	configuration := g.raft.GetConfiguration().Configuration()
	next, ok := memberNamed(configuration, g.successor(configuration))
	if !ok {
		return fmt.Errorf("%w: no other voter responds", ErrNotApplied)
	}
	return g.transferTo(ctx, next)
}

// checkClockBeforeServing runs after this replica is elected and before it serves. It returns once
// its clock is not known to be wrong or another replica leads.
func (g *Group) checkClockBeforeServing() {
	if g.network == nil {
		return
	}

	g.compareClocks()
	for range clockTransferAttempts {
		status, off := g.clocks.status()
		if status != clock.Wrong || g.transferForClock(off) {
			return
		}
		if !g.awaitTime(time.After(g.cfg.ElectionTimeout / 2)) {
			return
		}
		g.compareClocks()
	}

	g.logger.Error("clock is wrong, but this replica leads because no other could; correct the " +
		"clock")
}

// ClockStatus is the result of comparing a group's clocks.
type ClockStatus struct {
	Wrong bool          // this replica's clock is wrong, so it avoids leading
	Ahead time.Duration // how far this replica's was ahead of the others', when it was wrong
	// Peers holds how far each responding voter's clock is ahead of this one, by ID.
	Peers map[string]time.Duration
}

// Clocks returns the result of the latest clock comparison.
func (g *Group) Clocks() ClockStatus {
	if g.network == nil {
		return ClockStatus{}
	}

	g.clocks.mu.Lock()
	defer g.clocks.mu.Unlock()
	status, off := g.clocks.jury.Status()
	s := ClockStatus{
		Wrong: status == clock.Wrong, Ahead: off, Peers: make(map[string]time.Duration),
	}
	for id, ahead := range g.clocks.ahead { // order-free: each goes to its name
		s.Peers[nameOf(id)] = ahead
	}
	return s
}

// DoubtsClock reports whether this machine's clock is wrong, or has been set by more than
// [clock.SkewMax] since the other voters confirmed it. A single voter has no peers to confirm it.
func (g *Group) DoubtsClock() bool { return g.network != nil && g.clocks.doubts() }
