package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
)

// Config configures a demo.
type Config struct {
	// Dir is the cluster's directory, which is kept and can be reused. If it is empty, a temporary
	// directory is used and removed.
	Dir string
	// Keep leaves the cluster running after the demo, until the context is done.
	Keep bool
}

// watchPoll is the polling interval for leaders and for succeeded jobs.
const watchPoll = 500 * time.Millisecond

// demo is one run of a demo: a cluster, and an application for each of its tenants.
type demo struct {
	cluster *cluster
	board   *board
	ledger  *ledger
	tenants []*application // in the blueprint's order
	formed  time.Duration  // how long the cluster took to start serving
}

// runDemo runs a demo on its own cluster, as described for [Run].
func runDemo[R any](
	ctx context.Context, c Config, screen live.Screen, plan blueprint,
	play func(context.Context, *demo) (R, error), report func(R) error,
) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &demo{
		cluster: &cluster{plan: plan, group: launch.Group{Abort: cancel}},
		board:   newBoard(plan), ledger: &ledger{},
	}
	defer func() { err = errors.Join(err, s.cluster.close()) }()
	if err := s.cluster.open(c.Dir); err != nil {
		return fmt.Errorf("the cluster's folder: %w", err)
	}
	var r R
	err = screen.Show(&view{board: s.board}, cancel, func() error {
		err := s.begin(ctx)
		if err == nil {
			r, err = play(ctx, s)
		}
		for _, a := range s.tenants {
			a.client.Close()
		}
		return cmp.Or(context.Cause(ctx), err) // any other error follows from the cause
	})
	if err != nil {
		return err
	}
	if !c.Keep {
		return report(r)
	}
	s.cluster.group.Keep(restartDelay)
	if err := report(r); err != nil {
		return err
	}
	<-ctx.Done()
	if errors.Is(context.Cause(ctx), failure.ErrInterrupted) { // the normal end of a kept cluster
		return nil
	}
	return context.Cause(ctx)
}

// begin starts the cluster and gives each tenant an application.
func (s *demo) begin(ctx context.Context) error {
	began := time.Now()
	if err := s.cluster.serve(ctx, s.board); err != nil {
		return err
	}
	s.formed = time.Since(began)
	s.board.logf("the cluster is serving, %s after its first process started", seconds(s.formed))
	for i, t := range s.cluster.plan.tenants {
		a, err := newApplication(s.cluster, s.ledger, i, t)
		if err != nil {
			return err
		}
		s.tenants = append(s.tenants, a)
		s.board.addTenant(a)
	}
	return nil
}

// underLoad runs a script, which starts goroutines in load. It then cancels pace and waits for
// them.
func (s *demo) underLoad(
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
	s.board.logf("submissions stopped; waiting for unfinished jobs")
	return nil
}

// watchLeader keeps the board's leader of a cell up to date, or of the control plane if log is
// empty.
func (s *demo) watchLeader(ctx context.Context, log string) {
	for client.Pause(ctx, watchPoll) == nil {
		name, _, err := launch.Leader(ctx, s.cluster.conn, log, callTimeout)
		if err == nil || errors.Is(err, launch.ErrNoLeader) {
			s.board.setLeader(log, name)
		}
	}
}
