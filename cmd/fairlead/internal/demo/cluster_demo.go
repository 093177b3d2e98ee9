package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
)

// watchPoll is the polling interval for leaders and for succeeded jobs.
const watchPoll = 500 * time.Millisecond

// clusterDemo is a scene with a cluster, and an application for each of its tenants.
type clusterDemo struct {
	*board
	config  Config
	cluster *cluster
	ledger  *ledger
	formed  time.Duration // how long the cluster took to start serving

	// mu guards the fields that the view reads.
	mu      sync.Mutex
	tenants []*clusterApp     // in the blueprint's order
	drawn   []string          // transient lines, such as progress bars
	leaders map[string]string // by cell, or "" for the control plane
	killed  string            // the agent that is down, if any
}

func newClusterDemo(c Config, plan blueprint, abort context.CancelCauseFunc) *clusterDemo {
	s := &clusterDemo{
		config: c, cluster: &cluster{plan: plan, group: launch.Group{Abort: abort}},
		ledger: &ledger{}, leaders: map[string]string{},
	}
	s.board = newBoard(plan.title, s.progress)
	return s
}

// update changes fields that the view reads.
func (s *clusterDemo) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *clusterDemo) play(ctx context.Context, dir string) (Report, error) {
	s.cluster.group.Scratch = s.config.scratch(dir)
	if err := s.cluster.open(dir); err != nil {
		return nil, fmt.Errorf("the cluster's folder: %w", err)
	}
	if err := s.cluster.serve(ctx, s.board); err != nil {
		return nil, err
	}
	s.formed = time.Since(s.began)
	s.logf("the cluster is serving, %s after its first process started", seconds(s.formed))
	for i, t := range s.cluster.plan.tenants {
		a, err := newClusterApp(s.cluster, s.ledger, i, t)
		if err != nil {
			return nil, err
		}
		defer a.client.Close()
		s.update(func() { s.tenants = append(s.tenants, a) })
	}
	r, err := s.cluster.plan.script(s, ctx)
	if err == nil && s.config.Keep {
		s.cluster.group.Keep(restartDelay)
	}
	return r, err
}

func (s *clusterDemo) close() { s.cluster.close() }

// underLoad runs a script, which starts goroutines in load. It then cancels pace and waits for
// them.
func (s *clusterDemo) underLoad(
	ctx context.Context, script func(pace context.Context, load *sync.WaitGroup) error,
) error {
	var load sync.WaitGroup
	defer load.Wait()
	pace, stop := context.WithCancel(ctx)
	defer stop()
	for _, log := range append(slices.Collect(maps.Keys(s.cluster.plan.cells)), "") {
		load.Go(func() { s.watchLeader(pace, log) })
	}
	if err := script(pace, &load); err != nil {
		return err
	}
	s.logf("submissions stopped; waiting for unfinished jobs")
	return nil
}

// watchLeader keeps the view's leader of a cell up to date, or of the control plane if log is
// empty.
func (s *clusterDemo) watchLeader(ctx context.Context, log string) {
	for client.Pause(ctx, watchPoll) == nil {
		name, _, err := launch.Leader(ctx, s.cluster.conn, log, callTimeout)
		if err == nil || errors.Is(err, launch.ErrNoLeader) {
			s.update(func() { s.leaders[log] = name })
		}
	}
}
