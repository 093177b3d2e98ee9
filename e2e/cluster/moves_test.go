package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Tenants with concurrency keys, caps, rate limits, quotas and sequences go through leveling, an
// evacuation, a whale's move and its reversal, with the default canaries and killed leaders.
func TestCustomersDoNotNoticeMoves(t *testing.T) {
	simulated.Run(t, testCustomersDoNotNoticeMoves)
}

func testCustomersDoNotNoticeMoves(t *testing.T) {
	small := []string{"acme", "globex", "initech"}
	p, ledger := startLimitedTenants(t, append(slices.Clone(small), "whale"))

	for _, tenant := range small {
		newMigrator(t, p.Cluster, tenant).startFor("rebalance", "cell-b")
	}
	for _, tenant := range small {
		m := newMigrator(t, p.Cluster, tenant)
		m.wantBriefSplit()
		m.act(pb.MigrationAction_MIGRATION_ACTION_COMPLETE)
		m.awaitState(pb.MigrationState_MIGRATION_STATE_RELEASED)
	}

	p.run("cell", "evacuate", "cell-b", "--yes")
	newMigrator(t, p.Cluster, small[0]).awaitState(pb.MigrationState_MIGRATION_STATE_RAMPING)
	backedUp, admin := ledger.acceptedJobs(), p.ClientConfig("admin")
	runAdmin(t, admin, "backup create", succeeded)
	for _, tenant := range small {
		m := newMigrator(t, p.Cluster, tenant)
		p.await(tenant+" is evacuated", func() bool { return m.current().GetReason() == "evacuate" })
		m.wantBriefSplit()
	}

	whale := newMigrator(t, p.Cluster, "whale")
	whale.startFor("whale", dedicated)
	harness.Eventually(t, moveTimeout, "a class of the whale has switched", func() bool {
		return slices.ContainsFunc(whale.current().GetLanes(), func(l *pb.MigrationLane) bool {
			return l.GetOwner() == dedicated
		})
	})
	restartLeader(p.Cluster, dedicated)
	whale.cutOver()
	whale.act(pb.MigrationAction_MIGRATION_ACTION_REVERSE)
	restartLeader(p.Cluster, pool)
	whale.awaitState(pb.MigrationState_MIGRATION_STATE_ROLLED_BACK)
	ledger.finish()

	loseDisks(t, p.Cluster, p.Agents(""))
	p.Bootstrap()
	runAdmin(t, admin, "backup restore --resume --all --yes", succeeded)
	for tenant, ids := range backedUp {
		wantJobIDs(t, p.Client(tenant), ids)
	}
}

// A manual move stays split. Jobs with a concurrency key wait for five minutes, whoever leads.
func TestLongSplitReleasesKeys(t *testing.T) { simulated.Run(t, testLongSplitReleasesKeys) }

func testLongSplitReleasesKeys(t *testing.T) {
	p := startMovableTenant(t)
	p.startWorker(4)
	p.run("migrate", "start", "acme", "--to-cell", dedicated, "--manual")
	m := newMigrator(t, p.Cluster, "acme")
	m.awaitState(pb.MigrationState_MIGRATION_STATE_READY)
	p.run("migrate", "switch", "acme")
	p.await("acme is split", func() bool { return isSplit(m.current()) })

	app, id := p.Client("acme"), p.submitWithKey("short", cell.ClassBatch)
	harness.Pause(t, 4*time.Minute)
	p.wantOutput("status", "any jobs with a concurrency key may wait for up to 5 minutes: acme")
	p.wantOutput("job explain --tenant acme "+id, "waits until a migration has moved both classes")
	restartLeader(p.Cluster, dedicated)
	harness.Pause(t, time.Minute+5*time.Second)

	if got, err := app.Get(t.Context(), id); got.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
		t.Errorf("after five minutes the job is %v: %v", got.GetState(), err)
	}
	p.wantOutput("status", "for over 5 minutes, so each cell enforces concurrency keys on its own: acme")
	p.wantOutput("tenant contract acme", "migration")
}

// startLimitedTenants starts cells of three replicas, and keeps the tenants busy in the first. The
// first tenant submits 8 jobs a second under a limit of 10.
func startLimitedTenants(t *testing.T, tenants []string) (*population, *limitLedger) {
	target, _ := startBucket(t)
	placed := map[string]string{}
	for _, tenant := range tenants {
		placed[tenant] = pool
	}

	p := startPopulation(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 3, "cell-b": 3, dedicated: 3}, Dedicated: []string{dedicated},
		Tenants: tenants, Placed: placed, Env: fastWipeEnv(),
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = append(slices.Clone(bucketEnv), "FAIRLEAD_AGENT_BACKUP_TARGET="+target)
			}
		},
	})
	p.run("cluster", "autopilot", "off")

	ledger := startLimitLedger(t, p.Cluster)
	for i, tenant := range tenants {
		p.run("tenant", "update", tenant, "--anywhere", "--running-max", fmt.Sprint(ledgerCap),
			"--submit-rate", "10/s", "--quota", "10000/day")
		interval := ledgerCycle / 4
		if i == 0 {
			interval = time.Second / 8
		}
		ledger.keepSubmitting(p.Client(tenant), tenant, interval)
	}
	return p, ledger
}

// startFor starts a migration as the control plane would for the reason, with the default options.
func (m *migrator) startFor(reason, target string) {
	m.tb.Helper()
	m.retry("start a migration to "+target, func(ctx context.Context) error {
		_, err := m.client.StartMigration(ctx,
			&pb.StartMigrationRequest{Tenant: m.tenant, Target: target, Reason: reason})
		return err
	})
}

// wantBriefSplit waits for the cutover, and checks that the classes switched back to back.
func (m *migrator) wantBriefSplit() {
	m.tb.Helper()
	lanes := m.awaitState(pb.MigrationState_MIGRATION_STATE_CUT_OVER).GetLanes()
	split := lanes[1].GetActivateTime().AsTime().Sub(lanes[0].GetCommitTime().AsTime())
	if split > time.Second {
		m.tb.Errorf("%s was split for %v, want at most a second", m.tenant, split)
	}
}

func isSplit(m *pb.Migration) bool {
	lanes := m.GetLanes()
	return len(lanes) == 2 && lanes[0].GetOwner() != lanes[1].GetOwner() &&
		lanes[0].GetActivateTime() != nil
}

func restartLeader(c *harness.Cluster, cellName string) {
	leader := c.MustLead(cellName)
	leader.Process.Kill()
	leader.Launch()
}

func wantJobIDs(t *testing.T, app *client.Client, ids []string) {
	t.Helper()
	harness.EventuallySucceeds(t, moveTimeout, "every job is restored", func() error {
		found := map[string]bool{}
		for job, err := range app.List(t.Context(), client.Filter{}) {
			if err != nil {
				return err
			}
			found[job.GetId()] = true
		}

		if i := slices.IndexFunc(ids, func(id string) bool { return !found[id] }); i >= 0 {
			return fmt.Errorf("job %d of %d is missing", i, len(ids))
		}
		return nil
	})
}

const (
	// ledgerCap is the running cap of a limitLedger's tenants.
	ledgerCap = 4
	// In each ledgerCycle, a tenant submits a job of a sequence, and one job of each class under the
	// same concurrency key. The two keep that key nearly always in use.
	ledgerCycle, exclusiveRun = 8 * time.Second, 3500 * time.Millisecond
)

// limitLedger submits and runs jobs, and fails the test if a submission is rejected or the handlers
// of a tenant exceed one of its limits.
type limitLedger struct {
	t          *testing.T
	stop       chan struct{}
	submitters sync.WaitGroup

	mu       sync.Mutex
	accepted map[string][]string // job ids by tenant
	finished map[string]bool     // by job id
	running  map[string]int      // by tenant, and by tenant and concurrency key or sequence
	last     map[string]int      // the latest job to start in each tenant's sequence
}

func startLimitLedger(t *testing.T, c *harness.Cluster) *limitLedger {
	l := &limitLedger{
		t: t, stop: make(chan struct{}), accepted: map[string][]string{},
		finished: map[string]bool{}, running: map[string]int{}, last: map[string]int{},
	}

	handlers := worker.NewRegistry()
	worker.Handle(handlers, "limited", l.run)
	w, err := worker.New(worker.Config{
		Client: c.ClientConfig("worker"), Slots: 32, DrainTimeout: -1,
		Logger: slog.New(slog.DiscardHandler),
	}, handlers)
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(t.Context()) }) // finish notices if it ends early
	t.Cleanup(running.Wait)
	t.Cleanup(l.submitters.Wait)
	return l
}

// keepSubmitting submits jobs until finish.
func (l *limitLedger) keepSubmitting(app *client.Client, tenant string, interval time.Duration) {
	cycle := int(ledgerCycle / interval)
	l.submitters.Go(func() {
		for n := 0; client.Pause(l.t.Context(), interval) == nil; n++ {
			job := client.Job{Operation: "limited", Payload: client.JSON(n)}
			switch n % cycle {
			case 0, 1:
				job.Class = cell.Classes()[n%2]
				job.ConcurrencyKeys = []cell.ConcurrencyKey{{Key: "account", Max: 1}}
				job.Labels = map[string]string{keyLabel: "account"}
			case 2:
				job.Class, job.Sequence = cell.ClassBatch, "events"
			}

			got, err := app.Submit(l.t.Context(), job)
			if err != nil && l.t.Context().Err() == nil {
				l.t.Errorf("%s cannot submit: %v", tenant, err)
			}
			if err != nil || !l.accept(tenant, got.ID) {
				return
			}
		}
	})
}

// accept records a job, and reports whether to submit more.
func (l *limitLedger) accept(tenant, id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted[tenant] = append(l.accepted[tenant], id)

	select {
	case <-l.stop:
		return false
	default:
		return true
	}
}

func (l *limitLedger) run(ctx context.Context, job *worker.Job[int]) error {
	limits, length := map[string]int{job.Tenant: ledgerCap}, 10*time.Millisecond
	if exclusive := job.Labels[keyLabel] + job.Sequence; exclusive != "" {
		limits[job.Tenant+" "+exclusive] = 1
		length = exclusiveRun
	}

	l.begin(job, limits)
	err := client.Pause(ctx, length)

	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range limits {
		l.running[name]--
	}
	l.finished[job.ID] = l.finished[job.ID] || err == nil
	return err
}

func (l *limitLedger) begin(job *worker.Job[int], limits map[string]int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for name, most := range limits {
		l.running[name]++
		if l.running[name] > most {
			l.t.Errorf("%v: %q runs %d jobs under a limit of %d", time.Now(), name, l.running[name], most)
		}
	}

	if job.Sequence == "" {
		return
	}
	if job.Args < l.last[job.Tenant] {
		l.t.Errorf("job %d of %s's sequence started after job %d", job.Args, job.Tenant, l.last[job.Tenant])
	}
	l.last[job.Tenant] = job.Args
}

func (l *limitLedger) acceptedJobs() map[string][]string {
	l.mu.Lock()
	defer l.mu.Unlock()

	jobs := map[string][]string{}
	for tenant, ids := range l.accepted {
		jobs[tenant] = slices.Clone(ids)
	}
	return jobs
}

// finish stops the submissions, and waits until every accepted job has run.
func (l *limitLedger) finish() {
	close(l.stop)
	l.submitters.Wait()

	harness.EventuallySucceeds(l.t, moveTimeout, "every job has run", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for tenant, ids := range l.accepted {
			if i := slices.IndexFunc(ids, func(id string) bool { return !l.finished[id] }); i >= 0 {
				return fmt.Errorf("job %d of %s has not", i, tenant)
			}
		}
		return nil
	})
}
