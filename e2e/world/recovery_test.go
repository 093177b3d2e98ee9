package world

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// The backup is from before a half-finished migration, a deletion and a tenant's creation, and the
// migration's target is down during the restore. Random seeds rarely line all of that up.
func TestRestoreFindsWhatHappenedAfterTheBackup(t *testing.T) {
	for seed := range uint64(3) {
		script := &generator{run: func(s *step) { operator{s.client}.restoreOldBackup() }}
		w := runInBubble(t, scenario{seed: seed, steps: []plannedStep{{1, 0, script}}})
		if v := w.violation.Load(); v != nil {
			t.Fatalf("seed %d violates %q: %s\n%v", seed, v.invariant, v.detail, w.history)
		}
	}
}

func (o operator) restoreOldBackup() {
	const goal = "a restored control plane recovers"
	moved, deleted, late := tenantIDs[0], tenantIDs[1], tenantIDs[initialTenants]
	backups := o.backups.of("")
	o.mustCall(&pb.CreateTenantRequest{Id: late})
	o.mustCall(&pb.DeleteTenantRequest{Id: deleted})
	for _, id := range []string{moved, late} {
		o.await(goal, operator{o.forTenant(id)}.probeTenant)
	}
	target := o.moveOneClass(moved)

	o.nodes[target].crash()
	restored, err := call[*pb.RestoreSnapshotResponse](o.client,
		&pb.RestoreSnapshotRequest{Data: backups[len(backups)-1], Resume: true})
	if r := restored.GetRecovery(); !r.GetActive() ||
		fmt.Sprint(r.GetWaitingCells()) != "["+target+"]" {
		o.fail(goal, "with %s down, the restore answers %v, %v", target, restored, err)
	}
	o.nodes[target].start()
	o.await(goal, func() error {
		resp, err := call[*pb.GetRecoveryResponse](o.quietly(), &pb.GetRecoveryRequest{})
		if held := resp.GetTenants(); resp.GetRecovery().GetActive() || len(held) != 1 ||
			held[0].GetId() != late {
			return cmp.Or(err, fmt.Errorf("want only %s held: %v", late, resp))
		}
		return nil
	})
	_, err = o.call(&pb.CreateTenantRequest{Id: late})
	if connect.CodeOf(err) != connect.CodeFailedPrecondition {
		o.fail(goal, "creating a tenant with a held id: %v", err)
	}
	_, err = o.call(&pb.GetTenantRequest{Id: deleted})
	if connect.CodeOf(err) != connect.CodeNotFound {
		o.fail(goal, "getting a tenant that was deleted after the backup: %v", err)
	}
	o.await(goal, o.resolveHeldTenants)
	o.await(goal, func() error {
		resp, err := call[*pb.GetMigrationResponse](o.quietly(),
			&pb.GetMigrationRequest{Tenant: moved})
		if m := resp.GetMigration(); m.GetReason() != migrate.ReasonRecovery ||
			m.GetState() != pb.MigrationState_MIGRATION_STATE_ROLLED_BACK {
			return cmp.Or(err, fmt.Errorf("the half-moved tenant has not returned: %v", m))
		}
		return nil
	})
}

// moveOneClass leaves a tenant half moved, and returns the migration's target.
func (o operator) moveOneClass(tenant string) (target string) {
	resp, _ := o.mustCall(&pb.StartMigrationRequest{Tenant: tenant, Options: &pb.MigrationOptions{
		Manual: true, CanaryTime: durationpb.New(time.Hour),
	}}).(*pb.StartMigrationResponse)
	target = resp.GetMigration().GetTarget()
	o.retryCall("a class moves", &pb.ControlMigrationRequest{
		Tenant: tenant, Action: pb.MigrationAction_MIGRATION_ACTION_SWITCH,
	})
	pause(o.alive, 15*time.Second)
	return target
}

func runScript(t *testing.T, script func(operator)) {
	t.Helper()
	runScriptIn(t, scenario{seed: 1}, script)
}

func runScriptIn(t *testing.T, s scenario, script func(operator)) {
	t.Helper()
	g := &generator{run: func(s *step) { script(operator{s.client}) }}
	s.steps = []plannedStep{{1, 0, g}}
	w := runInBubble(t, s)
	if v := w.violation.Load(); v != nil {
		t.Fatalf("%s: %s\n%v", v.invariant, v.detail, w.history)
	}
}

// The first recovery fences tenants that its backup lacks. Those calls arrive only after a second
// restore has brought the tenants back.
func TestFenceArrivesAfterTheNextRestore(t *testing.T) {
	runScript(t, func(o operator) {
		late := time.Now().Add(3 * time.Second)
		for _, name := range cellNames {
			p := o.nodes[name].running
			o.net.attach(p.alive, name, http.HandlerFunc(func(
				w http.ResponseWriter, r *http.Request,
			) {
				if r.URL.Path == rpc.LaneServiceSetLaneModeProcedure {
					pause(p.alive, time.Until(late))
					r = r.WithContext(context.WithoutCancel(r.Context()))
				}
				p.handler.ServeHTTP(w, r)
			}), false)
		}
		for _, backup := range o.backups.of("") {
			restore := &pb.RestoreSnapshotRequest{Data: backup, Resume: true}
			o.tasks.Go(func() { o.quietly().try(restore) })
			pause(o.alive, time.Second)
		}
	})
}

// Changing a tenant without a cell places it. That must not end a hold without the operator's
// action.
func TestUpdateDoesNotPlaceAStrandedTenant(t *testing.T) {
	const goal = "a stranded tenant stays held"
	runScript(t, func(o operator) {
		id, backups := tenantIDs[0], o.backups.of("")
		resp, _ := o.mustCall(&pb.StartMigrationRequest{
			Tenant: id, Options: &pb.MigrationOptions{Manual: true},
		}).(*pb.StartMigrationResponse)
		pause(o.alive, 3*time.Second)
		source := resp.GetMigration().GetSource()
		loseCell(&step{client: o.inCell(source)})
		o.quietly().try(&pb.RestoreSnapshotRequest{Data: backups[len(backups)-1], Resume: true})
		o.retryCall(goal, &pb.AbandonCellRequest{Name: source})
		pause(o.alive, 10*time.Second)
		o.try(&pb.UpdateTenantRequest{Id: id, Weight: new(2.0)})
		held, err := call[*pb.GetRecoveryResponse](o.client, &pb.GetRecoveryRequest{})
		if len(held.GetTenants()) != 1 {
			o.fail(goal, "after an update: %v, %v", held, err)
		}
	})
}
