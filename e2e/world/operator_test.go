package world

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// goalTimeout limits the wait for one goal. It is generous, so that unlucky scheduling cannot fail
// a seed.
const goalTimeout = 2 * time.Minute

var shortWait = durationpb.New(time.Millisecond)

// operator checks liveness. After the faults have stopped it follows the manual, using only the
// API, and each of its goals must be reached.
type operator struct{ client }

// await repeats attempt until it returns nil. The goal is the invariant that fails otherwise.
func (o operator) await(goal string, attempt func() error) {
	o.awaitFor(goalTimeout, goal, attempt)
}

// migrationTimeout allows for the migrations of a placement plan, which have the default options:
// each class of a tenant with few jobs is observed for five minutes, one migration after another.
const migrationTimeout = goalTimeout + 30*time.Minute

func (o operator) awaitFor(timeout time.Duration, goal string, attempt func() error) {
	for began := time.Now(); o.alive.Err() == nil; pause(o.alive, time.Second) {
		err := attempt()
		if err == nil {
			return
		}
		if time.Since(began) > timeout {
			o.fail(goal, "after %v: %v", timeout, err)
		}
	}
}

// retryCall repeats a request until it succeeds, or its object does not exist.
func (o operator) retryCall(goal string, request proto.Message) {
	c := o.client
	o.await(goal, func() error {
		_, err := c.call(request)
		c = c.quietly()
		if err != nil && connect.CodeOf(err) != connect.CodeNotFound {
			return fmt.Errorf("%s: %w", methodOf(procedureOf(request).Path), err)
		}
		return nil
	})
}

func (o operator) liveCells() []string {
	return slices.DeleteFunc(slices.Clone(cellNames), func(name string) bool {
		return name == o.model.lost()
	})
}

// recoverCluster repairs what the permanent faults broke, and finishes all work in progress.
func (o operator) recoverCluster() {
	o.history.addf(o.name, "the faults have stopped")
	pause(o.alive, delayMax) // late requests must not undo the operator's work
	lost := o.model.lost()
	if lost != "" {
		o.await("a dead cell is reported", func() error { return o.findDeadCell(lost) })
		o.retryCall("a lost cell can be abandoned", &pb.AbandonCellRequest{
			Name: lost, KeepTenants: true,
		})
	}
	o.await("a restored control plane recovers", o.resolveHeldTenants)
	for _, name := range o.liveCells() {
		o.reopen(name)
	}
	if lost != "" {
		o.replaceCell(lost)
	}
	o.awaitFor(migrationTimeout, "every migration finishes", o.advanceMigrations)
	o.await("every deletion finishes", o.checkDeletions)
	o.model.controlRecovered()
}

func (o operator) reopen(name string) {
	quiet := operator{o.quietly()}
	quiet.retryCall("a cell can be reopened", &pb.DrainCellRequest{Name: name, Undo: true})
	quiet.retryCall("a cell can be reopened", &pb.CordonCellRequest{Name: name, Undo: true})
}

// findDeadCell returns nil once the placement check names the cell, or it is abandoned already.
func (o operator) findDeadCell(name string) error {
	got, _ := call[*pb.GetCellResponse](o.quietly(), &pb.GetCellRequest{Name: name})
	if got.GetCell().GetPhase() == pb.CellPhase_CELL_PHASE_ABANDONED {
		return nil
	}
	check, err := call[*pb.CheckPlacementResponse](o.quietly(), &pb.CheckPlacementRequest{})
	for _, f := range check.GetFindings() {
		if f.GetKind() == "cell_down" && f.GetCell() == name {
			return nil
		}
	}
	return errors.Join(err, fmt.Errorf("the placement check does not report %s", name))
}

// resolveHeldTenants adopts the tenants that a restore has left over, and drops duplicate copies.
func (o operator) resolveHeldTenants() error {
	resp, err := call[*pb.GetRecoveryResponse](o.quietly(), &pb.GetRecoveryRequest{})
	lost := []string{o.model.lost()}
	for _, t := range resp.GetTenants() {
		switch {
		case t.GetResolving():
		case t.GetReason() == pb.HoldReason_HOLD_REASON_DUPLICATE:
			o.try(&pb.DeleteHeldTenantRequest{Id: t.GetId()})
		default:
			if t.GetOrganization() != "" {
				o.quietly().try(&pb.CreateOrganizationRequest{Id: t.GetOrganization()})
			}
			_, err := o.call(&pb.AdoptTenantRequest{Id: t.GetId()})
			if connect.CodeOf(err) == connect.CodeInvalidArgument &&
				slices.Equal(t.GetCells(), lost) {
				o.try(&pb.DeleteHeldTenantRequest{Id: t.GetId()}) // as the error advises
			}
		}
	}
	if r := resp.GetRecovery(); r.GetActive() || r.GetHeldTenants() > 0 {
		return fmt.Errorf("%v", resp)
	}
	return err
}

// replaceCell restores the tenants of an abandoned cell where a backup has them, and starts the
// others empty. On odd seeds the cell's machine then comes back, and must stay fenced.
func (o operator) replaceCell(lost string) {
	for i, id := range tenantIDs {
		for _, name := range o.liveCells() { // a step may have left a restore half done
			o.quietly().try(&pb.AbortRestoreRequest{Tenant: id, Cell: name})
		}
		target := o.liveCells()[i%2]
		if o.forTenant(id).restoreTenant(target) != nil {
			o.quietly().try(&pb.AbortRestoreRequest{Tenant: id, Cell: target})
		}
	}
	o.retryCall("a lost cell can be abandoned", &pb.AbandonCellRequest{Name: lost})
	if o.seed%2 == 1 {
		pause(o.alive, time.Second)
		o.history.addf(o.name, "%s comes back", lost)
		o.nodes[lost].setLost(false)
		o.nodes[lost].start()
		return
	}
	o.retryCall("an abandoned cell can be deleted", &pb.DeleteCellRequest{Name: lost})
}

// advanceMigrations gives each live migration the action that it waits for. It returns nil when
// there are none.
func (o operator) advanceMigrations() error {
	list, err := call[*pb.ListMigrationsResponse](o.quietly(),
		&pb.ListMigrationsRequest{Live: true})
	for _, m := range list.GetMigrations() {
		act := func(a pb.MigrationAction) {
			o.quietly().try(&pb.ControlMigrationRequest{Id: m.GetId(), Action: a})
		}
		if slices.ContainsFunc(m.GetGates(), reportsFullBacklog) {
			o.cancelBacklogs()
		}
		if slices.ContainsFunc(m.GetGates(), reportsEvictions) {
			o.cancelBacklogs()
			o.deleteFinishedJobs(m.GetTenant())
		}
		switch held := m.GetHeld(); {
		case migrate.HoldKindOf(held) == migrate.HoldDigest:
			o.fail("a migration's copy equals its source", "%s: %s", m.GetTenant(), held)
		case migrate.HoldKindOf(held) == migrate.HoldBroken &&
			m.GetState() == pb.MigrationState_MIGRATION_STATE_RAMPING:
			// One class has moved and the other cannot follow, so the hold says to reverse.
			act(pb.MigrationAction_MIGRATION_ACTION_REVERSE)
		case migrate.HoldKindOf(held) == migrate.HoldBroken:
			act(pb.MigrationAction_MIGRATION_ACTION_ABORT)
			act(pb.MigrationAction_MIGRATION_ACTION_COMPLETE)
		case held != "":
			act(pb.MigrationAction_MIGRATION_ACTION_RESUME)
		case m.GetState() == pb.MigrationState_MIGRATION_STATE_CUT_OVER:
			act(pb.MigrationAction_MIGRATION_ACTION_COMPLETE)
		case m.GetOptions().GetManual():
			act(pb.MigrationAction_MIGRATION_ACTION_SWITCH)
		}
		err = errors.Join(err, fmt.Errorf("%s from %s to %s is %v, held by %q, next %q, failing %v",
			m.GetTenant(), m.GetSource(), m.GetTarget(), m.GetState(), m.GetHeld(), m.GetNextStep(),
			slices.DeleteFunc(m.GetGates(), func(g *pb.Gate) bool {
				return g.GetVerdict() != pb.GateVerdict_GATE_VERDICT_FAIL
			})))
	}
	return err
}

var fullBacklog = regexp.MustCompile(`backlog_(jobs|bytes)_max of the (cell|tenant)`)

func reportsFullBacklog(g *pb.Gate) bool { return fullBacklog.MatchString(g.GetEvidence()) }

// reportsEvictions reports whether a copy waits because it would evict other tenants' jobs.
func reportsEvictions(g *pb.Gate) bool {
	return strings.Contains(g.GetEvidence(), "finished_cell_bytes_max of the tenant")
}

// deleteFinishedJobs shrinks a tenant that does not fit in its target, as the manual advises.
func (o operator) deleteFinishedJobs(tenant string) {
	for _, class := range []pb.Class{pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH} {
		o.forTenant(tenant).try(&pb.StartBulkRequest{Spec: &pb.BulkSpec{
			Action: pb.BulkAction_BULK_ACTION_DELETE, Filter: &pb.JobFilter{Class: class},
		}})
	}
}

// cancelBacklogs frees capacity for a migration, because the world has no larger cell.
func (o operator) cancelBacklogs() {
	for _, id := range tenantIDs {
		for _, class := range []pb.Class{pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH} {
			o.forTenant(id).cancelAll(&pb.JobFilter{Class: class})
		}
	}
}

func (o operator) checkDeletions() error {
	list, err := call[*pb.ListDeletionsResponse](o.quietly(), &pb.ListDeletionsRequest{})
	for _, d := range list.GetDeletions() {
		if d.GetFinishTime() == nil {
			return fmt.Errorf("%s: %v", d.GetTenant(), d.GetPlaces())
		}
	}
	return err
}

// maintainCluster does routine maintenance on the recovered cluster, with its tenants as the steps
// have left them: paused, over a limit, or with jobs that no worker takes.
func (o operator) maintainCluster() {
	if o.has(evacuations) {
		o.evacuateBusiestCell()
	}
	if o.has(encryption) {
		o.beginKeyRotation()
		o.finishKeyRotation()
	}
}

func (o operator) evacuateBusiestCell() {
	tenantsIn := func(name string) (int64, error) {
		resp, err := call[*pb.GetCellResponse](o.quietly(), &pb.GetCellRequest{Name: name})
		return resp.GetCell().GetTenants(), err
	}
	busiest := slices.MaxFunc(o.liveCells(), func(a, b string) int {
		inA, _ := tenantsIn(a) // any cell will do after an error
		inB, _ := tenantsIn(b)
		return int(inA - inB)
	})
	o.await("every tenant can be moved", func() error {
		if err := o.advanceMigrations(); err != nil {
			return err
		}
		n, err := tenantsIn(busiest)
		if n == 0 {
			return err
		}
		resp, err := call[*pb.EvacuateCellResponse](o.client,
			&pb.EvacuateCellRequest{Name: busiest})
		for _, d := range resp.GetPlan().GetDecisions() {
			// An evacuation skips tenants whose last migration was undone within ten minutes.
			o.quietly().try(&pb.StartMigrationRequest{
				Tenant: d.GetTenant(), Target: d.GetTarget(),
				Options: &pb.MigrationOptions{CanaryTime: durationpb.New(canaryTime)},
			})
		}
		return errors.Join(err, fmt.Errorf("%s still has %d tenants", busiest, n))
	})
	o.reopen(busiest)
}

// verifyService lifts every limit, and checks that every tenant's old and new jobs finish.
func (o operator) verifyService() {
	const goal = "every tenant is served"
	o = operator{o.quietly()}
	var tenants []*pb.Tenant
	o.await(goal, func() error {
		list, err := call[*pb.ListTenantsResponse](o.client, &pb.ListTenantsRequest{})
		tenants = list.GetTenants()
		return err
	})
	o.retryCall(goal, &pb.ResumeOperationRequest{Operation: plainOperation})
	o.retryCall(goal, &pb.ResumeAllTenantsRequest{})
	o.retryCall(goal, &pb.DeleteBudgetRequest{Id: heldBudget})
	o.retryCall(goal, &pb.DeleteBudgetRequest{Id: rateBudget})
	for _, t := range tenants {
		o := operator{o.forTenant(t.GetId())}
		o.retryCall(goal, &pb.ResumeTenantRequest{Id: t.GetId(), All: true})
		o.retryCall(goal, &pb.UpdateTenantRequest{Id: t.GetId(), Quotas: &pb.QuotaList{}})
		o.await(goal, o.probeTenant)
	}
	o.verifyPlanSchedule(tenants)
	o.await("every job finishes", func() error {
		j, ok := o.model.unfinishedJob()
		if !ok {
			return nil
		}
		c := o.forTenant(string(j.lane.Tenant))
		c.removeEndlessWork()
		why, err := call[*pb.ExplainJobResponse](c, &pb.ExplainJobRequest{JobId: j.id.String()})
		return errors.Join(err, fmt.Errorf("%v of %v: %s", j.id, j.lane, why.GetMessage()))
	})
	for _, t := range tenants {
		o.auditTenant(t)
	}
	for _, name := range o.liveCells() {
		operator{o.inCell(name)}.retryCall(goal, &pb.GetStatusRequest{})
	}
	o.model.checkDisks()
}

// removeEndlessWork wakes the tenant's jobs, deletes its schedule, and cancels the jobs that no
// worker takes.
func (c client) removeEndlessWork() {
	c.wakeSleepers()
	if c.has(schedules) {
		c.try(&pb.DeleteScheduleRequest{Id: scheduleID})
	}
	if c.has(typos) {
		c.cancelAll(&pb.JobFilter{Operation: misspelledOperation})
	}
}

func (c client) cancelAll(filter *pb.JobFilter) {
	req := &pb.CancelJobsRequest{Filter: filter}
	for more := true; more; more = req.GetPageToken() != "" {
		resp, _ := call[*pb.CancelJobsResponse](c, req) // the caller tries again
		req.PageToken = resp.GetNextPageToken()
	}
}

// probeTenant submits a new job in each class.
func (o operator) probeTenant() error {
	o.removeEndlessWork()
	for _, class := range []pb.Class{pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH} {
		job := &pb.JobSpec{
			Operation: o.defaultOperation(), Class: class, IdempotencyKey: "probe-" + class.String(),
		}
		if _, err := o.call(&pb.SubmitRequest{Job: job}); err != nil {
			return fmt.Errorf("%s, %v: %w", o.tenant, class, err)
		}
	}
	return nil
}

// cancelAllJobs cancels the jobs of all tenants, for tests whose jobs would outlast the run.
func (o operator) cancelAllJobs(goal string) {
	o.await(goal, func() error {
		resp, err := call[*pb.StartClusterBulkResponse](o.client, &pb.StartClusterBulkRequest{
			Id: "end", Spec: &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_CANCEL},
		})
		if len(resp.GetGaps()) > 0 {
			return fmt.Errorf("gaps: %v", resp.GetGaps())
		}
		return err
	})
}
