package controlserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// recoveryRetryDelay is the pause between attempts to reach the cells that have not answered.
	recoveryRetryDelay = time.Second
	// recoveryCallsMax limits the cells that are listed, and the tenants that are repaired, at
	// once.
	recoveryCallsMax = 32
)

// recoveryReport is the result of the latest round of a recovery. It is immutable.
type recoveryReport struct {
	generation uint64
	answered   map[cell.ID]bool
	unsettled  map[cell.TenantID]bool
	waiting    []cell.ID // recorded cells that have not answered
	unknown    []cell.ID // cells without a record that may have tenants
	idle       bool      // nothing more can be done until one of those cells answers
	err        error
}

// recoveryStatus publishes the latest report of a leadership.
type recoveryStatus struct {
	latest atomic.Pointer[recoveryReport]
}

// of returns the report for the view's recovery, which is empty before the first round.
func (s *recoveryStatus) of(v state.View) *recoveryReport {
	if r := s.latest.Load(); r != nil && r.generation == v.Recovery().Generation {
		return r
	}
	return &recoveryReport{}
}

// withholds reports whether a cell must not be sent a tenant's policy yet. A policy at a raised
// epoch would reopen lanes that have moved away, or resurrect a deleted tenant.
func (s *recoveryStatus) withholds(v state.View, id cell.ID, tenant cell.TenantID) bool {
	if tenant == "" {
		return false
	}
	if !v.Recovery().Active {
		return v.Suspended(tenant)
	}
	r := s.of(v)
	return !r.answered[id] || r.unsettled[tenant] || v.Suspended(tenant)
}

// errWithheld explains why a committed change has not reached a cell.
var errWithheld = errors.New("the tenant is being reconciled after a restore of the control plane")

// recoverer reconciles a restored state with the cells. It stores nothing but its results, so a new
// leader simply asks the cells again.
type recoverer struct {
	server     *Server
	leadership *leadership
	silent     map[cell.ID]bool // not listed until they answer a probe, so they delay no round
	asked      []cell.ID        // the cells asked in the last round
}

// run runs recoveries and carries out the operator's decisions about holds, until ctx ends.
func (rec *recoverer) run(ctx context.Context) {
	var logged string
	for {
		changed, view := rec.server.machine.changed(), rec.server.machine.View()
		var busy bool
		var err error
		if view.Recovery().Active {
			busy, err = rec.round(ctx)
		} else {
			clear(rec.silent)
			busy, err = rec.resolveHolds(ctx)
			rec.leadership.recovery.latest.Store(&recoveryReport{
				generation: view.Recovery().Generation, err: err,
			})
		}

		if text := fmt.Sprint(err); err != nil && text != logged && ctx.Err() == nil {
			logged = text
			rec.server.cfg.Log.WarnContext(ctx, "recovery after a restore cannot proceed; retrying",
				"error", err)
		}

		delay := coalesceDelay
		switch {
		case busy && err == nil:
		case err != nil || view.Recovery().Active:
			delay = recoveryRetryDelay
		default:
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}

		if sleep.For(ctx, delay) != nil {
			return
		}
	}
}

// cellsToAsk returns the cells that serve, and those without such a record whose agents have a log.
func (rec *recoverer) cellsToAsk(v state.View) []cell.ID {
	ids := servingCells(v)
	observed, now := rec.leadership.observed(), rec.server.instant()
	for a := range v.Agents("") {
		c, recorded := v.Cell(a.Cell)
		if a.Role == command.RoleCell && a.LogOpen && (!recorded || len(c.Voters) == 0) &&
			!observed.Silent(a.Name, now, *rec.server.cfg.Reconcile) {
			ids = append(ids, a.Cell)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// round asks every cell and takes one step for each tenant. It reports whether it did anything.
func (rec *recoverer) round(ctx context.Context) (busy bool, err error) {
	s, before := rec.server, rec.server.machine.View()
	last, cells := rec.leadership.recovery.of(before), rec.cellsToAsk(before)
	if last.idle && !rec.probe(ctx, cells) && slices.Equal(cells, rec.asked) &&
		len(last.unknown) == 0 {
		return false, last.err
	}

	rec.asked = cells
	report, copies := rec.listAll(ctx, before, cells)
	view := s.machine.View() // newer than the lists, which may show policies sent meanwhile
	if view.Recovery().Generation != report.generation {
		return true, nil
	}

	var raise uint32
	for id, of := range copies {
		raise = max(raise, reconcile.MissedRestores(view, id, of))
	}

	if raise > 0 {
		return true, rec.commit(ctx, view, command.Recover{Raise: raise})
	}

	complete := len(report.waiting)+len(report.unknown) == 0
	steps := planRecovery(view, copies, complete)
	for id, step := range steps {
		report.unsettled[id] = true
		busy = busy || !step.Wait
	}

	report.idle = !busy && !complete
	if !complete {
		report.err = fmt.Errorf("waiting for the cells %v",
			slices.Concat(report.waiting, report.unknown))
	}

	rec.publish(last, report)
	switch {
	case busy:
		if err = rec.applySteps(ctx, view, steps); err != nil {
			failed := *report
			failed.err = err
			rec.leadership.recovery.latest.Store(&failed)
			clear(rec.silent)
		}
		return true, err
	case !complete:
		return false, report.err
	case s.instant().Sub(cell.Instant(s.fenceUnconfirmed.Load())) < callTimeout:
		// An unanswered fence, also one from an earlier recovery, may still arrive. A later round
		// undoes it.
		return false, nil
	}
	return true, rec.finish(ctx, view, report)
}

// planRecovery returns the steps of all tenants that are not settled.
func planRecovery(
	v state.View, copies map[cell.TenantID][]reconcile.Copy, complete bool,
) map[cell.TenantID]reconcile.RecoveryStep {
	for t := range v.Tenants("") {
		copies[t.ID()] = slices.Clip(copies[t.ID()])
	}

	for h := range v.Holds("") {
		copies[h.Tenant] = slices.Clip(copies[h.Tenant])
	}

	steps := map[cell.TenantID]reconcile.RecoveryStep{}
	for id, of := range copies {
		if step := reconcile.Recover(v, id, of, complete); !step.Settled() {
			steps[id] = step
		}
	}
	return steps
}

// publish releases the policies of the tenants that the report finds settled.
func (rec *recoverer) publish(last, report *recoveryReport) {
	rec.leadership.recovery.latest.Store(report)
	if !maps.Equal(last.answered, report.answered) || !maps.Equal(last.unsettled, report.unsettled) {
		rec.leadership.resendAll()
	}
}

func (rec *recoverer) finish(ctx context.Context, v state.View, report *recoveryReport) error {
	answered := slices.Sorted(maps.Keys(report.answered))
	if err := rec.commit(ctx, v, command.Recover{Finish: true, Answered: answered}); err != nil {
		return err
	}
	if now := rec.server.machine.View(); !now.Recovery().Active {
		rec.server.cfg.Log.InfoContext(ctx, "restored state agrees with the cells")
		if n := now.HoldsLen(); n > 0 {
			rec.server.cfg.Log.WarnContext(ctx,
				"tenants are held until they are adopted or deleted", "tenants", n)
		}
	}
	return nil
}

// probe reports whether one of the silent cells answers again.
func (rec *recoverer) probe(ctx context.Context, cells []cell.ID) bool {
	back := cellsWhere(cells, func(id cell.ID) bool {
		if !rec.silent[id] {
			return false
		}
		_, err := rec.server.listLanes(ctx, rec.leadership, id, &pb.ListLanesRequest{PageSize: 1})
		return err == nil
	})
	for _, id := range back {
		delete(rec.silent, id)
	}
	return len(back) > 0
}

// listAll lists the lanes of the cells. Only cells that serve contribute copies.
func (rec *recoverer) listAll(
	ctx context.Context, v state.View, cells []cell.ID,
) (*recoveryReport, map[cell.TenantID][]reconcile.Copy) {
	lists, errs := make([][]tenantCopy, len(cells)), make([]error, len(cells))
	var all errgroup.Group
	all.SetLimit(recoveryCallsMax)

	for i, id := range cells {
		errs[i] = errCellBehind
		if !rec.silent[id] {
			all.Go(func() error {
				lists[i], errs[i] = rec.list(ctx, id, "")
				return nil
			})
		}
	}

	_ = all.Wait() // the errors are in errs
	report := &recoveryReport{
		generation: v.Recovery().Generation,
		answered:   map[cell.ID]bool{}, unsettled: map[cell.TenantID]bool{},
	}
	copies := map[cell.TenantID][]reconcile.Copy{}
	for i, id := range cells {
		c, _ := v.Cell(id)
		rec.silent[id] = errs[i] != nil
		switch {
		case c.ID == "" || !c.Serves():
			if errs[i] != nil || slices.ContainsFunc(lists[i], tenantCopy.inUse) {
				report.unknown = append(report.unknown, id)
			}
		case errs[i] != nil:
			report.waiting = append(report.waiting, id)
		default:
			report.answered[id] = true
			for _, t := range lists[i] {
				copies[t.id] = append(copies[t.id], t.Copy)
			}
		}
	}
	return report, copies
}

type tenantCopy struct {
	id cell.TenantID
	reconcile.Copy
}

func (t tenantCopy) inUse() bool {
	return t.Lanes[0].Mode != cell.ModeTombstone || t.Lanes[1].Mode != cell.ModeTombstone
}

func (s *Server) listLanes(
	ctx context.Context, lead *leadership, id cell.ID, req *pb.ListLanesRequest,
) (*pb.ListLanesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := lead.tenancy(id).ListLanes(ctx, req)
	return resp, cellError(id, err)
}

// list returns a cell's copies: of one tenant, or of all if tenant is empty.
func (rec *recoverer) list(
	ctx context.Context, id cell.ID, tenant cell.TenantID,
) (all []tenantCopy, err error) {
	for after := ""; ; {
		req := &pb.ListLanesRequest{After: after, Tenant: string(tenant)}
		resp, err := rec.server.listLanes(ctx, rec.leadership, id, req)
		if err != nil {
			return nil, err
		}

		for _, m := range resp.GetTenants() {
			if m.GetPolicy().GetTenant() <= after {
				return nil, fmt.Errorf("cell %s listed its tenants out of order", id)
			}
			after = m.GetPolicy().GetTenant()
			all = append(all, tenantCopy{cell.TenantID(after), copyOf(id, m)})
		}

		if !resp.GetMore() || len(resp.GetTenants()) == 0 {
			return all, nil
		}
	}
}

func copyOf(id cell.ID, m *pb.TenantLanes) reconcile.Copy {
	p := m.GetPolicy()
	c := reconcile.Copy{
		Cell: id, PolicyEpoch: cell.Epoch(p.GetEpoch()), DataKey: tenancy.DataKey(p.GetDataKey()),
		Organization: cell.OrganizationID(p.GetOrganization()),
	}
	for _, l := range m.GetLanes() {
		// The API numbers classes as package cell does, and modes one higher.
		c.Lanes[cell.Class(l.GetClass()).Index()] = reconcile.LaneCopy{
			Mode: cell.Mode(l.GetMode() - 1), Erased: l.GetErased(), Epoch: cell.Epoch(l.GetEpoch()),
			Move: moveOf(l.GetMove()), Tracking: moveOf(l.GetTracking()),
			Jobs: l.GetJobs(), Records: l.GetRecords(),
		}
	}
	return c
}

// resolveHolds takes one step for each hold that the operator has decided on.
func (rec *recoverer) resolveHolds(ctx context.Context) (busy bool, err error) {
	view, down := rec.server.machine.View(), map[cell.ID]error{}
	steps := map[cell.TenantID]reconcile.RecoveryStep{}
	for h := range view.ResolvingHolds() {
		copies, failed := rec.copiesOf(ctx, view, h, down)
		if err = cmp.Or(err, failed); failed == nil {
			steps[h.Tenant] = reconcile.Recover(view, h.Tenant, copies, true)
		}
	}

	err = cmp.Or(rec.applySteps(ctx, view, steps), err)
	view = rec.server.machine.View()
	for id := range steps {
		for _, home := range cellsOf(view, id) {
			rec.leadership.link(home).sendSoon(policyRef{tenant: id})
		}
	}
	return len(steps) > 0, err
}

// copiesOf asks the cells that have a held tenant for their copies. down holds the cells that have
// failed: they are not asked again, and new failures are added.
func (rec *recoverer) copiesOf(
	ctx context.Context, v state.View, h state.Hold, down map[cell.ID]error,
) (copies []reconcile.Copy, err error) {
	cells := slices.Concat(h.Cells, cellsOf(v, h.Tenant))
	slices.Sort(cells)
	for _, id := range slices.Compact(cells) {
		if !serves(v, id) {
			continue
		}

		var found []tenantCopy
		if down[id] == nil {
			found, down[id] = rec.list(ctx, id, h.Tenant)
		}
		if down[id] != nil {
			return nil, down[id]
		}

		for _, t := range found {
			copies = append(copies, t.Copy)
		}
	}
	return copies, nil
}

func (rec *recoverer) commit(ctx context.Context, v state.View, c command.Recover) error {
	ctx, cancel := context.WithTimeout(ctx, declareTimeout) // raising epochs changes every tenant
	defer cancel()
	c.Generation, c.Time = v.Recovery().Generation, rec.server.instant()
	_, err := rec.server.proposeAs(ctx, actorControl, c)
	if is[*state.StaleError](err) {
		return nil // the next round decides again
	}
	return err
}

// applySteps commits the corrections and makes the repairs. A failure for one tenant does not stop
// the others.
func (rec *recoverer) applySteps(
	ctx context.Context, v state.View, steps map[cell.TenantID]reconcile.RecoveryStep,
) error {
	var all errgroup.Group
	all.SetLimit(recoveryCallsMax)
	commit := func(corrections ...command.Correction) {
		all.Go(func() error {
			return rec.commit(ctx, v, command.Recover{Corrections: corrections})
		})
	}
	var together []command.Correction
	for _, id := range slices.Sorted(maps.Keys(steps)) {
		switch step := steps[id]; {
		case step.Correction == nil:
			all.Go(func() error { return rec.repairAll(ctx, v, id, step.Repairs) })
		case v.ChangesMigrations(*step.Correction):
			commit(*step.Correction)
		default:
			together = append(together, *step.Correction)
		}
	}

	for chunk := range slices.Chunk(together, command.CorrectionsMax) {
		commit(chunk...)
	}
	return all.Wait()
}

func (rec *recoverer) repairAll(
	ctx context.Context, v state.View, tenant cell.TenantID, repairs []reconcile.Repair,
) error {
	for _, r := range repairs {
		if rec.server.machine.View().Recovery().Generation != v.Recovery().Generation {
			return nil
		}
		if err := rec.repair(ctx, v, tenant, r); err != nil {
			return fmt.Errorf("repairing the %v lane of tenant %q in %s: %w",
				r.Class, tenant, r.Cell, err)
		}
	}
	return nil
}

// repair makes one repair. A wipe that does not finish in time continues in the next round.
func (rec *recoverer) repair(
	ctx context.Context, v state.View, id cell.TenantID, r reconcile.Repair,
) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	lanes := rec.leadership.lanes(r.Cell)
	move, tenant, class := moveMessage(r.Move), string(id), pb.Class(r.Class)
	setMode := func(mode cell.Mode) error {
		_, err := lanes.SetLaneMode(ctx, &pb.SetLaneModeRequest{
			Move: move, Tenant: tenant, Class: class, Mode: pb.LaneMode(mode) + 1,
			Epoch: uint64(r.Epoch),
		})
		return err
	}
	wipe := func() error {
		for range wipesPerRound {
			began := time.Now()
			resp, err := lanes.WipeLane(ctx,
				&pb.WipeLaneRequest{Move: move, Tenant: tenant, Class: class})
			if err != nil || resp.GetLeft() == 0 {
				return err
			}
			if err := sleep.For(ctx, time.Since(began)); err != nil { // leaves the log to other tenants
				return err
			}
		}
		return nil
	}
	switch r.Kind {
	case reconcile.RepairMode:
		err := setMode(r.Mode)
		if err != nil && r.Mode == cell.ModeFenced {
			rec.server.fenceUnconfirmed.Store(int64(rec.server.instant()))
		}
		return err
	case reconcile.RepairWipe:
		return wipe()
	case reconcile.RepairUntrack:
		_, err := lanes.TrackLane(ctx,
			&pb.TrackLaneRequest{Move: move, Tenant: tenant, Class: class, Off: true})
		return err
	case reconcile.RepairSalvage:
	}

	if r.Mode == cell.ModeStaged {
		if err := setMode(cell.ModeOpen); rejection.From(err).GetReason() != "WRONG_MODE" {
			return err
		}
	}
	if err := wipe(); err != nil {
		return err
	}

	policy, _ := v.PolicyIn(id, r.Cell)
	stage := &pb.StageLaneRequest{
		Move: move, Class: class, Epoch: uint64(r.Epoch - 1), Tenant: wire.PolicyMessage(policy),
		Organization: organizationPolicyIn(v, policy.Organization, r.Cell),
	}
	if _, err := lanes.StageLane(ctx, stage); err != nil {
		return err
	}

	// A staged lane opens only after an import that reaches the end.
	_, err := lanes.ImportLane(ctx, &pb.ImportLaneRequest{
		Move: move, Tenant: tenant, Class: class, Next: &pb.LaneCursor{Seeded: math.MaxUint64},
	})
	if err != nil {
		return err
	}
	return setMode(cell.ModeOpen)
}
