package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// restoreFixture is a cluster whose pool is lost, with a saved state of it.
type restoreFixture struct {
	*harness.Cluster
	t    *testing.T
	file string
}

const restoreCell, backedUpJobs = "cell-b", 400

// restore runs the command and returns its output.
func (r *restoreFixture) restore(flags ...string) string {
	args := append([]string{
		"cluster", "snapshot", "restore", r.file, "--cell", restoreCell, "--yes",
	}, flags...)
	if !slices.Contains(flags, "--abort") {
		args = append(args, "--resume")
	}
	return fmt.Sprint(r.TryCLI(nil, args...))
}

func (r *restoreFixture) want(got string, parts ...string) {
	r.t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			r.t.Fatalf("no %q in:\n%s", part, got)
		}
	}
}

func (r *restoreFixture) wantJobs(tenant string, want int64) {
	r.t.Helper()
	if n, err := r.Client(tenant).Count(r.t.Context(), client.Filter{}); err != nil || n != want {
		r.t.Fatalf("%s has %d jobs, want %d: %v", tenant, n, want, err)
	}
}

// backupJob returns a job for a backup. Every fourth has a payload that stays on disk, and those
// make a restore take several chunks.
func backupJob(i int) client.Job {
	job := client.Job{
		Operation: "op", Class: cell.Classes()[i%2], IdempotencyKey: fmt.Sprint("key-", i),
	}
	if i%8 < 2 {
		job.Payload = client.JSON(json.RawMessage(payloadOf(job.IdempotencyKey,
			storedBytes).GetJson()))
	}
	return job
}

// newRestoreFixture saves the pool with jobs of acme and globex, and then adds a job and a tenant
// to it. All three are pinned to the pool.
func newRestoreFixture(t *testing.T) *restoreFixture {
	t.Helper()
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 1, restoreCell: 1}, Tenants: []string{"acme", "globex"},
		Placed: map[string]string{"acme": pool, "globex": pool},
	})
	r := &restoreFixture{Cluster: c, t: t, file: filepath.Join(t.TempDir(), "pool.snap")}
	jobs := make([]client.Job, backedUpJobs)
	for i := range jobs {
		jobs[i] = backupJob(i)
	}
	for _, tenant := range []string{"acme", "globex"} {
		if _, err := c.Client(tenant).SubmitAll(t.Context(), jobs); err != nil {
			t.Fatal(err)
		}
	}
	c.CLI(nil, "cluster", "snapshot", "save", r.file, "--cell", pool)
	if _, err := c.Client("acme").Submit(t.Context(), backupJob(backedUpJobs)); err != nil {
		t.Fatal(err)
	}
	c.CLI(nil, "tenant", "create", "late", "--cell", pool)
	return r
}

func TestRestoreOfALostCell(t *testing.T) { simulated.Run(t, testRestoreOfALostCell) }

func testRestoreOfALostCell(t *testing.T) {
	r := newRestoreFixture(t)
	r.want(fmt.Sprint(r.TryCLI(nil, "cluster", "snapshot", "restore", r.file, "--dry-run")),
		"exit status 2", "is a snapshot of a cell")
	r.want(r.restore(), "exit status 4", "where its jobs would also run")
	r.want(r.restore("--lost", pool), "exit status 4", "may be alive")
	r.want(r.restore("--cell", pool), "exit status 4", "neither merges nor overwrites")
	r.Replicas(pool)[0].Process.Kill()
	r.checkBadFiles()

	r.want(r.restoreOnceCellIsDown("--lost", pool, "--tenant", "acme"), "restored\n<nil>")
	r.wantJobs("acme", backedUpJobs)
	for i, duplicate := range map[int]bool{0: true, 1: true, backedUpJobs: false} {
		got, err := r.Client("acme").Submit(t.Context(), backupJob(i))
		if err != nil || got.Duplicate != duplicate {
			t.Errorf("key %d again: %+v, %v", i, got, err)
		}
	}

	r.interruptInPlace()
	r.want(r.restore("--lost", pool, "--rest-empty"), "restored before\n", "restored\n",
		"started empty\n<nil>")
	r.wantJobs("acme", backedUpJobs+1)
	r.wantJobs("globex", backedUpJobs)
	if cells := r.CLI(nil, "cell", "list", "-o", "name"); cells != restoreCell+"\n" {
		t.Errorf("the cells are %q", cells)
	}
	// Name the cell, because the gateway may not know yet that the pool is gone.
	leased, err := dialWorkers(t, r.Cluster, restoreCell).
		Lease(t.Context(), &fairleadv1.LeaseRequest{
			Session: "w", Operations: []string{"op"}, Slots: 1,
		})
	if err != nil || len(leased.GetLeases()) == 0 {
		t.Errorf("restored jobs do not run: %v, %v", leased, err)
	}
}

// A completed migration drains until both cells respond. Restoring the lost cell must end it.
func TestRestoreEndsAMoveIntoTheLostCell(t *testing.T) {
	simulated.Run(t, testRestoreEndsAMoveIntoTheLostCell)
}

func testRestoreEndsAMoveIntoTheLostCell(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, dedicated: 1, restoreCell: 1},
		Dedicated: []string{dedicated}, Tenants: []string{"acme"},
		Placed: map[string]string{"acme": pool},
	})
	c.CLI(nil, "tenant", "update", "acme", "--cell", "")
	load := startLoad(t, c, "acme", pool, 5, 1, 1)
	load.addWorkers(t, c, dedicated, 1)
	m := newMigrator(t, c, "acme")
	m.start(dedicated)
	m.cutOver()
	load.end()
	load.finish(t)
	m.act(fairleadv1.MigrationAction_MIGRATION_ACTION_COMPLETE)
	m.awaitState(fairleadv1.MigrationState_MIGRATION_STATE_DRAINING)

	r := &restoreFixture{Cluster: c, t: t, file: filepath.Join(t.TempDir(), "dedicated.snap")}
	jobs, err := c.Client("acme").Count(t.Context(), client.Filter{})
	if err != nil {
		t.Fatal(err)
	}
	c.CLI(nil, "cluster", "snapshot", "save", r.file, "--cell", dedicated)
	c.Replicas(dedicated)[0].Process.Kill()
	r.want(r.restoreOnceCellIsDown("--lost", dedicated), "restored\n")
	r.wantJobs("acme", jobs)
	m.awaitState(fairleadv1.MigrationState_MIGRATION_STATE_RELEASED)
}

// restoreOnceCellIsDown retries the restore until the control plane considers the lost cell down.
func (r *restoreFixture) restoreOnceCellIsDown(flags ...string) (output string) {
	harness.Eventually(r.t, moveTimeout, "the cell is detected as down", func() bool {
		harness.Pause(r.t, 250*time.Millisecond)
		output = r.restore(flags...)
		return !strings.Contains(output, "may be alive")
	})
	return output
}

// checkBadFiles passes the command a control plane snapshot and a corrupt file.
func (r *restoreFixture) checkBadFiles() {
	r.t.Helper()
	other := *r
	other.file = filepath.Join(r.t.TempDir(), "other.snap")
	r.CLI(nil, "cluster", "snapshot", "save", other.file)
	r.want(other.restore(), "exit status 4", "snapshot of the control plane")
	data, err := os.ReadFile(r.file)
	if err == nil {
		data[len(data)/2]++
		err = os.WriteFile(other.file, data, 0o600)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.want(other.restore(), "exit status 4", "is damaged")
	r.want(r.restore("--tenant", "nobody"), "exit status 6")
}

// interruptInPlace starts globex empty in the new cell, and leaves a restore into it half done:
// once to be aborted, and once for the next run to find.
func (r *restoreFixture) interruptInPlace() {
	r.t.Helper()
	conn, ctx := r.Conn("admin"), r.t.Context()
	restores := fairleadv1connect.NewRestoreServiceClient(conn.HTTP, conn.URL, conn.Options...)
	spec := &fairleadv1.RestoreSpec{
		Tenant: "globex", Cell: restoreCell, LostCell: pool, SavedTime: timestamppb.Now(),
	}
	begin := func(empty bool) *fairleadv1.Move {
		r.t.Helper()
		resp, err := restores.BeginRestore(ctx, &fairleadv1.BeginRestoreRequest{
			Spec: spec, File: "f", Empty: empty,
		})
		if err != nil {
			r.t.Fatal(err)
		}
		return resp.GetMove()
	}
	begin(false)
	r.want(r.restore("--abort"), "aborted\n<nil>")
	begin(true)
	begin(false)
	r.want(r.restore("--abort"), "aborted\n<nil>")
	r.wantJobs("globex", 0)
	finish := &fairleadv1.FinishRestoreRequest{Spec: spec, Move: begin(false)}
	harness.Eventually(r.t, moveTimeout, "mismatched lanes are rejected", func() bool {
		resp, err := restores.FinishRestore(ctx, finish)
		if resp.GetDone() {
			r.t.Fatal("lanes that differ from the backup were opened")
		}
		return err != nil && strings.Contains(err.Error(), "differs from the file")
	})
}

// A bulk operation is found through the gateway after its tenant has moved, and ends there.
func TestBulkFollowsItsTenant(t *testing.T) { simulated.Run(t, testBulkFollowsItsTenant) }

func testBulkFollowsItsTenant(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 1, dedicated: 1}, Dedicated: []string{dedicated},
		Tenants: []string{"whale"},
		Each: func(a *harness.Agent) {
			if a.Cell == pool { // so that the old cell cannot finish it
				a.Env = append(a.Env, "FAIRLEAD_AGENT_LIMITS_BULK_RATE=2")
			}
		},
	})
	whale, jobs := c.Client("whale"), make([]client.Job, backedUpJobs)
	for i := range jobs {
		jobs[i] = client.Job{Operation: operation, Class: cell.Classes()[i%2], Delay: time.Hour}
	}
	if _, err := whale.SubmitAll(t.Context(), jobs); err != nil {
		t.Fatal(err)
	}
	b, err := whale.StartBulk(t.Context(), client.Bulk{
		Action: fairleadv1.BulkAction_BULK_ACTION_CANCEL,
	})
	if err != nil {
		t.Fatal(err)
	}
	startLoad(t, c, "whale", pool, 9, 1, 1).addWorkers(t, c, dedicated, 1)
	m := newMigrator(t, c, "whale")
	m.start(dedicated)
	m.cutOver()
	b, err = whale.WaitBulk(t.Context(), b.GetId(), nil)
	if err != nil || b.GetChanged() != backedUpJobs {
		t.Errorf("%v, %v", b, err)
	}
}
