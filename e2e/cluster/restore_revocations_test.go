package cluster

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

const unrecorded = "did not record revocations"

// newKey creates an API key, and returns its id and the configuration of a client that uses it.
func newKey(t *testing.T, admin client.Config, flags string) (string, client.Config) {
	t.Helper()
	out, stderr, err := harness.Execute(t, adminEnv(admin), strings.Fields("key create -o json "+flags)...)
	var created struct {
		Secret string `json:"secret"`
		Key    struct {
			ID string `json:"id"`
		} `json:"key"`
	}
	if err != nil || json.Unmarshal([]byte(out), &created) != nil {
		t.Fatalf("%v: %s%s", err, out, stderr)
	}
	admin.Token = client.Token(created.Secret)
	return created.Key.ID, admin
}

// leak is a set of API keys that are in a backup, and end after it in different ways.
type leak struct {
	admin   client.Config
	ids     []string // of the keys to revoke
	clients []client.Config
}

// newLeak creates API keys for acme, for globex and for the organization initech.
func newLeak(t *testing.T, admin client.Config) *leak {
	t.Helper()
	runAdmin(t, admin, "organization create initech", succeeded)
	l := &leak{admin: admin}
	for _, owner := range []string{"--tenant acme", "--organization initech", "--tenant globex"} {
		id, cfg := newKey(t, admin, "--scope read "+owner)
		l.ids, l.clients = append(l.ids, id), append(l.clients, cfg)
	}
	l.ids = l.ids[:2]
	return l
}

// end revokes the API keys, and deletes globex and the organization.
func (l *leak) end(t *testing.T) {
	t.Helper()
	for _, id := range l.ids {
		runAdmin(t, l.admin, "key revoke "+id, succeeded)
	}
	runAdmin(t, l.admin, "organization delete initech --yes", succeeded)
	runAdmin(t, l.admin, "tenant delete globex --yes", succeeded)
}

// restore runs a restore that must name what it applies, and returns its output.
func (l *leak) restore(t *testing.T, line string) string {
	t.Helper()
	return runAdmin(t, l.admin, line, "API keys of the backup stay revoked", l.ids[0], l.ids[1],
		"1 tenant of the backup stays deleted: globex.", succeeded)
}

func (l *leak) wantKeysRejected(t *testing.T) {
	t.Helper()
	for _, cfg := range l.clients {
		runAdmin(t, cfg, "job list --tenant acme", "exit status 7")
	}
}

// wantErased checks that globex is deleted, and that a new tenant with its id gets none of its jobs.
func (l *leak) wantErased(t *testing.T) {
	t.Helper()
	runAdmin(t, l.admin, "job list --tenant globex", "exit status 6")
	runAdmin(t, l.admin, "tenant receipt globex --wait", succeeded)
	runAdmin(t, l.admin, "tenant create globex", succeeded)
	wantNoJobs(t, l.admin, "globex")
	l.wantKeysRejected(t)
}

func wantNoJobs(t *testing.T, admin client.Config, tenant string) {
	t.Helper()
	var out string
	harness.Eventually(t, moveTimeout, tenant+" is served", func() bool {
		out = runAdmin(t, admin, "job list -o name --tenant "+tenant)
		return strings.HasSuffix(out, succeeded)
	})
	if strings.Contains(out, "job_") {
		t.Errorf("%s has the jobs of a deleted tenant:\n%s", tenant, out)
	}
}

func removeRecords(t *testing.T, target string) {
	t.Helper()
	dirs, _ := filepath.Glob(filepath.Join(target, "revocations-*"))
	for _, dir := range dirs {
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRestoredServerKeepsRevocations(t *testing.T) {
	harness.NeedCluster(t)
	for name, recorded := range map[string]bool{"from records": true, "from a newer backup": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			target := t.TempDir()
			s := harness.NewServer(t, harness.Config{
				Tenants: []string{"acme", "globex"}, Env: []string{"FAIRLEAD_DEV_BACKUP_TARGET=" + target},
			})
			s.Start()
			admin := s.ClientConfig("admin")
			submitBackupJobs(t, s.Client("acme"), 0, 2)
			submitBackupJobs(t, s.Client("globex"), 0, 2)
			l, acme := newLeak(t, admin), s.Client("acme")
			b := createBackup(t, admin)

			l.end(t)
			if !recorded {
				createBackup(t, admin)
			}
			s.Kill()
			if !recorded {
				removeRecords(t, target) // as in the target of an earlier release
			}
			if err := os.RemoveAll(s.Dir()); err != nil {
				t.Fatal(err)
			}

			restore := "backup restore " + b.GetId() + " --target " + target + " --dir " + s.Dir()
			l.restore(t, restore+" --dry-run")
			if out := l.restore(t, restore); strings.Contains(out, unrecorded) == recorded {
				t.Errorf("the restore misjudges what the target knows:\n%s", out)
			}
			s.Start()
			l.wantErased(t)
			wantServed(t, acme, 2)
		})
	}
}

// Production may have outlived a copy without leaving a trace of that in the target.
func TestARehearsalsDeletionCostsProductionNoTenant(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	target := t.TempDir()
	s := harness.NewServer(t, harness.Config{
		Tenants: []string{"acme"}, Env: []string{"FAIRLEAD_DEV_BACKUP_TARGET=" + target},
	})
	s.Start()
	admin := s.ClientConfig("admin")
	submitBackupJobs(t, s.Client("acme"), 0, 2)
	b := createBackup(t, admin)
	restore := func(parts ...string) {
		s.Kill()
		if err := os.RemoveAll(s.Dir()); err != nil {
			t.Fatal(err)
		}
		runAdmin(t, admin, "backup restore "+b.GetId()+" --target "+target+" --dir "+s.Dir(), parts...)
		s.Start()
	}

	restore(succeeded)
	runAdmin(t, admin, "tenant delete acme --yes", succeeded)
	runAdmin(t, admin, "status", "may lack recent revocations", "until you run")
	runAdmin(t, admin, "cluster resume", succeeded)
	harness.Eventually(t, moveTimeout, "the deletion is recorded", func() bool {
		preview := "backup restore --dry-run --target " + target + " --dir " + t.TempDir()
		return strings.Contains(runAdmin(t, admin, preview+" "+b.GetId()), "acme")
	})

	// The copy may also have been production, so the API key that went with the tenant stays revoked.
	restore("may be a rehearsal", "acme", "stays revoked", succeeded)
	if out := runAdmin(t, admin, "job list -o name --tenant acme", succeeded); strings.Count(out, "job_") != 2 {
		t.Errorf("acme lacks its two jobs:\n%s", out)
	}
}

// startLeaking starts a cluster that has acme and globex in one cell, and a backup with a leak.
func startLeaking(t *testing.T, control int) (_ *harness.Cluster, _ *leak, target string) {
	t.Helper()
	target = filepath.Join(t.TempDir(), "target")
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: control, Cells: map[string]int{pool: 1}, Tenants: []string{"acme", "globex"},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = []string{"FAIRLEAD_AGENT_BACKUP_TARGET=" + target}
			}
		},
	})
	submitBackupJobs(t, c.Client("acme"), 0, 2)
	submitBackupJobs(t, c.Client("globex"), 0, 2)
	l := newLeak(t, c.ClientConfig("admin"))
	harness.Pause(t, 10*time.Second) // for the first scheduled backup
	createBackup(t, l.admin)
	return c, l, target
}

func TestRestoredClusterKeepsRevocations(t *testing.T) {
	simulated.RunInSample(t, testRestoredClusterKeepsRevocations)
}

func testRestoredClusterKeepsRevocations(t *testing.T) {
	c, l, _ := startLeaking(t, 1)
	l.end(t)
	loseDisks(t, c, c.Agents(""))
	c.Bootstrap()
	if out := l.restore(t, "backup restore --all --yes"); strings.Contains(out, "review them") {
		t.Errorf("the restore still asks for a review of the API keys:\n%s", out)
	}
	wantServed(t, c.Client("acme"), 2)
	l.wantErased(t)
}

func TestNewerBackupKeepsRevocations(t *testing.T) {
	simulated.Run(t, testNewerBackupKeepsRevocations)
}

// The cell survives, and has already erased globex.
func testNewerBackupKeepsRevocations(t *testing.T) {
	c, l, target := startLeaking(t, 1)
	b := createBackup(t, l.admin)
	l.end(t)
	createBackup(t, l.admin)
	loseDisks(t, c, c.Agents(launch.RoleControl))
	removeRecords(t, target)
	c.Bootstrap()
	out := l.restore(t, "backup restore --control --yes "+b.GetId()+" --target "+target)
	if !strings.Contains(out, unrecorded) {
		t.Errorf("the restore does not say that the target has no records:\n%s", out)
	}
	wantServed(t, c.Client("acme"), 2)
	l.wantErased(t)
}

func TestRestoredSnapshotKeepsRevocations(t *testing.T) {
	simulated.Run(t, testRestoredSnapshotKeepsRevocations)
}

// globex is created again. The new tenant keeps its job, and does not get the old one's API keys.
func testRestoredSnapshotKeepsRevocations(t *testing.T) {
	c, l, _ := startLeaking(t, 1)
	file := filepath.Join(t.TempDir(), "control.snap")
	c.CLI(nil, "cluster", "snapshot", "save", file)
	l.end(t)
	l.wantErased(t)
	_, successor := newKey(t, l.admin, "--scope submit --tenant globex")
	harness.Pause(t, 5*time.Second) // for the gateway
	job, _, _ := strings.Cut(runAdmin(t, successor, "job submit op -o name", succeeded), "\n")

	loseDisks(t, c, c.Agents(launch.RoleControl))
	c.Bootstrap()
	l.restore(t, "cluster snapshot restore --yes "+file)
	runAdmin(t, l.admin, "cluster recovery adopt globex --yes", succeeded)
	harness.Eventually(t, moveTimeout, "the new globex has only its own job", func() bool {
		out, _ := c.TryCLI(nil, "job", "list", "--tenant", "globex", "-o", "name")
		return strings.TrimSpace(out) == job
	})
	l.wantKeysRejected(t)
}

func TestRestoredCellKeepsRevocations(t *testing.T) {
	simulated.Run(t, testRestoredCellKeepsRevocations)
}

func testRestoredCellKeepsRevocations(t *testing.T) {
	c, l, _ := startLeaking(t, 1)
	l.end(t)
	const restoreTenant = "backup restore --yes --overwrite --tenant "
	runAdmin(t, l.admin, restoreTenant+"globex", "exit status 6")
	runAdmin(t, l.admin, restoreTenant+"acme", succeeded)
	l.wantErased(t)
	runAdmin(t, l.admin, restoreTenant+"globex", "an earlier tenant", "exit status 4")

	loseDisks(t, c, c.Replicas(pool))
	runAdmin(t, l.admin, "backup restore --yes --cell "+pool, "stays deleted: globex", "started empty",
		succeeded)
	wantServed(t, c.Client("acme"), 2)
	wantNoJobs(t, l.admin, "globex")
	l.wantKeysRejected(t)
}

func TestRevocationsOutlastAnOutage(t *testing.T) {
	simulated.Run(t, testRevocationsOutlastAnOutage)
}

func testRevocationsOutlastAnOutage(t *testing.T) {
	const behind = "may lack recent revocations and deletions"
	c, l, target := startLeaking(t, 3)
	b := createBackup(t, l.admin)
	awaitStatus := func(want bool) {
		t.Helper()
		harness.Eventually(t, moveTimeout, "the status follows the target", func() bool {
			out := runAdmin(t, l.admin, "status")
			return strings.Contains(out, behind) == want && (want || strings.HasSuffix(out, succeeded))
		})
	}
	if err := os.Rename(target, target+".away"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(target, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	runAdmin(t, l.admin, "key revoke "+l.ids[0], succeeded)
	runAdmin(t, l.admin, "tenant delete globex --yes", succeeded)
	awaitStatus(true)
	old := c.MustLead("")
	old.Process.Kill()
	c.MustLead("")
	old.Launch()
	awaitStatus(true)

	if err := os.Remove(target); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(target+".away", target); err != nil {
		t.Fatal(err)
	}
	awaitStatus(false)
	loseDisks(t, c, c.Agents(launch.RoleControl))
	c.Bootstrap()
	runAdmin(t, l.admin, "backup restore --control --dry-run "+b.GetId(), l.ids[0],
		"stays deleted: globex", succeeded)
}

func TestRestoreLocksNobodyOut(t *testing.T) { simulated.Run(t, testRestoreLocksNobodyOut) }

// The control plane is bootstrapped again with an admin API key that was revoked after the backup.
func testRestoreLocksNobodyOut(t *testing.T) {
	c, l, _ := startLeaking(t, 1)
	first := l.admin
	_, second := newKey(t, first, "--scope admin,operate")
	harness.Pause(t, 5*time.Second) // for the gateway
	runAdmin(t, second, "key revoke key_bootstrap", succeeded)

	loseDisks(t, c, c.Agents(""))
	c.Bootstrap()
	harness.Pause(t, 5*time.Second)
	runAdmin(t, first, "backup restore --all --yes", "your API key was revoked", "exit status 4")
	_, third := newKey(t, first, "--scope admin,operate")
	harness.Pause(t, 5*time.Second)
	runAdmin(t, third, "backup restore --all --yes", "stays revoked: key_bootstrap", succeeded)
	runAdmin(t, first, "key list", "exit status 7")
}
