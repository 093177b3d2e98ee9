package controlserver

import (
	"context"
	"errors"
	"sync"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// revocationWatcher passes revoked API keys and deleted tenants to the backup target. It follows the
// state instead of the requests, so it does not matter which command made a change, or which leader.
type revocationWatcher struct {
	machine  *Machine
	recorder *backup.Recorder

	mu   sync.Mutex
	seen state.View // the zero value before the first look
}

// run records revocations until ctx ends. Nothing else writes them to the target.
func (w *revocationWatcher) run(ctx context.Context) {
	var writing sync.WaitGroup
	defer writing.Wait()
	w.look() // first, so that the recorder's comparison drops what the target already has
	writing.Go(func() { w.recorder.Run(ctx) })

	for sleep.For(ctx, coalesceDelay) == nil {
		changed := w.machine.changed()
		w.look()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// look queues the revocations since its last call.
func (w *revocationWatcher) look() {
	w.mu.Lock()
	defer w.mu.Unlock()
	latest, earlier := w.machine.latest.Load(), w.seen
	view := latest.view
	w.seen = view

	touched, complete := latest.journal.since(earlier.Index())
	if !complete || earlier.Index() == 0 || backup.HistoryIn(view) != backup.HistoryIn(earlier) {
		w.recorder.Add(view, view.RevocationsAfter(earlier))
		return
	}

	var found []state.Revocation
	add := func(r state.Revocation, ok bool) {
		if ok {
			found = append(found, r)
		}
	}
	for _, e := range touched {
		switch e.kind {
		case touchKey:
			add(view.KeyRevokedAfter(earlier, command.KeyID(e.id)))
		case touchTenant:
			add(view.TenantDeletedAfter(earlier, cell.TenantID(e.id)))
		case touchCell, touchControl:
		}
	}
	w.recorder.Add(view, found)
}

func (w *revocationWatcher) problems() []*pb.Problem {
	err := w.recorder.Check()
	if err == nil {
		return nil
	}

	p := &pb.Problem{
		Kind: problem.StaleBackup, Name: problem.Revocations, Severity: problem.Warning, Count: 1,
		Detail: err.Error(),
	}
	if errors.Is(err, backup.ErrOnHold) {
		p.Command = display.Command("cluster resume")
	}
	return []*pb.Problem{p}
}

// awaitRecorded gives a working backup target a moment to store the revocations so far.
func (s *Server) awaitRecorded(ctx context.Context) {
	if lead := s.leadership.Load(); lead != nil && s.cfg.Backup.Store != nil {
		lead.revocations.look()
		lead.revocations.recorder.Wait(ctx)
	}
}
