package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/cell/history/copies"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// backUpTo returns a ClusterConfig.Each that gives the control agents a backup target.
func backUpTo(target string) func(*harness.Agent) {
	return func(a *harness.Agent) {
		if a.Role == launch.RoleControl {
			a.Env = append(slices.Clone(bucketEnv), "FAIRLEAD_AGENT_BACKUP_TARGET="+target)
		}
	}
}

// recordsBefore returns the files of a directory target that hold hours before a time, by path.
func recordsBefore(t *testing.T, target string, end time.Time) map[string]os.FileInfo {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(target, "hours-*", "*"))
	found := map[string]os.FileInfo{}
	for _, path := range paths {
		c, ok := copies.Parse(filepath.Base(path))
		info, err := os.Stat(path)
		if !ok || err != nil {
			t.Fatalf("%s is not a record (error %v)", path, err)
		}
		if c.Hour.Time().Before(end) {
			found[path] = info
		}
	}
	return found
}

func (m *month) loseEverything() {
	m.t.Helper()
	loseDisks(m.t, m.Cluster, m.Agents(""))
	m.Bootstrap()
}

func TestReportsOutliveTheCluster(t *testing.T) { simulated.Run(t, testReportsOutliveTheCluster) }

func testReportsOutliveTheCluster(t *testing.T) {
	bucket, _ := startBucket(t)
	m := plantMonth(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 1, "cell-b": 1}, Each: backUpTo(bucket),
		Tenants: []string{"acme", "globex"}, Placed: map[string]string{"acme": pool, "globex": "cell-b"},
	})
	m.run("backup create", "Cost and SLO records", succeeded)

	m.survivesRoutine("the restore of a cell", func() {
		loseDisks(t, m.Cluster, m.Replicas(pool))
		m.run("backup restore --resume --yes --cell "+pool, succeeded)
	})
	m.survivesRoutine("the restore of the cluster", func() {
		m.run("backup create", succeeded)
		m.loseEverything()
		m.run("backup restore --resume --all --yes", "Restored the cost and SLO records", succeeded)
	})
	m.survivesRoutine("a second restore", func() { m.run("backup restore --resume --all --yes", succeeded) })
	m.survivesRoutine("the loss of the control agent that received the records", func() {
		harness.Pause(t, 90*time.Second)
		m.MustLead("").Process.Kill()
		m.MustLead("")
	})
}

func TestDownloadedRecordsAreStoredOnceAndVerified(t *testing.T) {
	simulated.Run(t, testDownloadedRecordsAreStoredOnceAndVerified)
}

func testDownloadedRecordsAreStoredOnceAndVerified(t *testing.T) {
	m := plantDays(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1},
		Tenants: []string{"acme"}, Placed: map[string]string{"acme": pool},
	}, 2)
	m.launchAll()
	m.want = m.reports()

	dir := t.TempDir()
	target := " --target " + dir
	m.run("backup create"+target, succeeded)
	first := recordsBefore(t, dir, m.to)
	m.run("backup create"+target, succeeded)
	second := recordsBefore(t, dir, m.to)
	if hours := int(m.to.Sub(m.from).Hours()); len(first) != hours || len(second) != hours {
		t.Fatalf("the target has %d and then %d records of %d hours", len(first), len(second), hours)
	}

	var damaged string
	for path, info := range second {
		if !os.SameFile(info, first[path]) {
			t.Errorf("%s was stored again", path)
		}
		damaged = max(damaged, path)
	}
	intact, err := os.ReadFile(damaged)
	if err == nil {
		err = os.WriteFile(damaged, intact[1:], 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.run("backup verify"+target, filepath.Base(damaged)+" is damaged", "exit status 1")

	// The damage costs one hour, and no job. The next backup lacks that hour.
	m.loseEverything()
	m.run("backup restore --resume --all --yes"+target, "Warning: reports may lack some hours", succeeded)
	m.run("backup create"+target, succeeded)
	m.run("backup verify"+target, succeeded)

	m.survives("a restore of the repaired record", func() {
		if err := os.WriteFile(damaged, intact, 0o600); err != nil {
			t.Fatal(err)
		}
		m.run("backup restore --resume --all --yes"+target, succeeded)
	})
}

func TestDeletedTenantsRecordsLeaveTheBackups(t *testing.T) {
	simulated.Run(t, testDeletedTenantsRecordsLeaveTheBackups)
}

func testDeletedTenantsRecordsLeaveTheBackups(t *testing.T) {
	dir := t.TempDir()
	m := plantDays(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1},
		Tenants: []string{"acme"}, Placed: map[string]string{"acme": pool},
		Each: func(a *harness.Agent) {
			backUpTo(dir)(a)
			if a.Cell == pool {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_LIMITS_COST_RETENTION=72h")
			}
		},
	}, 2)
	m.launchAll()
	m.run("backup create", succeeded)
	m.run("tenant delete acme --yes", succeeded)
	if len(recordsBefore(t, dir, m.to)) == 0 {
		t.Fatal("the backup has no records")
	}

	// Both the records and the backup expire.
	for _, a := range m.Agents("") {
		a.Process.Terminate(drainTimeout)
	}
	later := m.to.AddDate(0, 0, 8)
	harness.Pause(t, time.Until(later))
	plantHours(t, filepath.Join(m.Dir(m.Replicas(pool)[0].Name), "cell"), m.to.Add(time.Hour), later)
	m.tenants = nil
	m.launchAll()
	harness.Pause(t, 2*time.Minute)

	for range 2 {
		m.run("backup create", succeeded)
	}
	if left := recordsBefore(t, dir, m.to); len(left) > 0 {
		t.Errorf("the target still has %d records from the tenant's time", len(left))
	}
	m.run("backup verify", succeeded)
}

func TestReportsOutliveTheServer(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	target := t.TempDir()
	s := harness.NewServer(t, harness.Config{
		Tenants: []string{"acme"}, Env: []string{"FAIRLEAD_DEV_BACKUP_TARGET=" + target},
	})
	s.Start()
	admin := s.ClientConfig("admin")
	worker := harness.StartCommand(t, "worker", adminEnv(s.ClientConfig("worker")),
		"worker", "--operation", "echo", "--echo")
	runAdmin(t, s.ClientConfig("acme"), "job submit echo --wait", succeeded)
	worker.Kill()

	to := time.Now().UTC().Truncate(time.Hour).Add(-time.Hour)
	from := to.AddDate(0, 0, -3)
	plantHours(t, filepath.Join(s.Dir(), "cell-1"), from, to, "acme")

	// The SLO report begins when the tenant was created, so only the real job is in it.
	reports := func() string {
		var slo pb.GetContractResponse
		out, _, err := harness.Execute(t, adminEnv(admin), "tenant", "contract", "acme", "-o", "json")
		if err != nil || protojson.Unmarshal([]byte(out), &slo) != nil {
			t.Fatalf("%v: %s", err, out)
		}
		var jobs int64
		for _, day := range slo.GetDays() {
			jobs += day.GetJobs()
		}

		cost := runAdmin(t, admin, fmt.Sprintf("cost report --price slot_hour=1 -o csv --since %s --until %s",
			from.Format(time.RFC3339), to.Format(time.RFC3339)), "\nacme,", succeeded)
		return fmt.Sprintf("%d judged\n%s", jobs, cost)
	}
	harness.Eventually(t, moveTimeout, "the job is recorded", func() bool {
		return strings.HasPrefix(reports(), "1 judged")
	})
	want := reports()

	runAdmin(t, admin, "backup create", "Cost and SLO records", succeeded)
	s.Kill()
	if err := os.RemoveAll(s.Dir()); err != nil {
		t.Fatal(err)
	}
	runAdmin(t, admin, "backup restore --resume --target "+target+" --dir "+s.Dir(), succeeded)
	s.Start()
	if got := reports(); got != want {
		t.Errorf("after the restore, the reports are\n%s\nwant\n%s", got, want)
	}
}

// A bucket's lifecycle rule can archive the records and the older backups, which are then listed
// but cannot be read.
func TestUnreadableRecordsDoNotStopARestore(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	target := t.TempDir()
	s := harness.NewServer(t, harness.Config{Tenants: []string{"acme"}})
	s.Start()
	admin := s.ClientConfig("admin")
	runAdmin(t, s.ClientConfig("acme"), "job submit invoice.export", succeeded)
	to := time.Now().UTC().Truncate(time.Hour).Add(-time.Hour)
	plantHours(t, filepath.Join(s.Dir(), "cell-1"), to.Add(-20*time.Hour), to, "hooli")
	for range 2 {
		runAdmin(t, admin, "backup create --target "+target, "Cost and SLO records", succeeded)
	}
	s.Kill()

	indexes, _ := filepath.Glob(filepath.Join(target, "*", "hours.gz"))
	records, _ := filepath.Glob(filepath.Join(target, "hours-*", "*"))
	for _, path := range append(records, indexes[0]) {
		// Unlike a file without permissions, a directory cannot be read by root either.
		if err := errors.Join(os.Rename(path, path+".away"), os.Mkdir(path, 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.RemoveAll(s.Dir()); err != nil {
		t.Fatal(err)
	}

	runAdmin(t, admin, "backup verify --target "+target, "make the files readable", "exit status 1")
	advice := "backup restore --records --target " + target
	runAdmin(t, admin, "backup restore --resume --target "+target+" --dir "+s.Dir(), succeeded,
		"Warning: reports may lack some hours", "hours.gz cannot be read", advice)
	s.Start()
	runAdmin(t, s.ClientConfig("acme"), "job list", "invoice.export", succeeded)

	runAdmin(t, admin, advice, "were not restored", "exit status 1")
	for _, path := range append(records, indexes[0]) {
		if err := errors.Join(os.Remove(path), os.Rename(path+".away", path)); err != nil {
			t.Fatal(err)
		}
	}
	runAdmin(t, admin, advice+" --dry-run", "Nothing was changed", succeeded)
	runAdmin(t, admin, advice, "Restored the cost and SLO records", succeeded)
	runAdmin(t, admin, costReport+" -o csv", "\nhooli,")
}

func TestRestoreIntoNeedsNoControlSnapshot(t *testing.T) {
	simulated.Run(t, testRestoreIntoNeedsNoControlSnapshot)
}

func testRestoreIntoNeedsNoControlSnapshot(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
		Tenants: []string{"acme"}, Placed: map[string]string{"acme": pool},
	})
	admin, target := c.ClientConfig("admin"), t.TempDir()
	runAdmin(t, admin, "cluster autopilot off", succeeded)
	runAdmin(t, admin, "tenant update acme --anywhere", succeeded)
	runAdmin(t, c.ClientConfig("acme"), "job submit invoice.export", succeeded)
	runAdmin(t, admin, "backup create --target "+target, succeeded)

	saved, _ := filepath.Glob(filepath.Join(target, "*", "control.snap"))
	if err := os.Truncate(saved[0], 1); err != nil {
		t.Fatal(err)
	}
	c.Replicas(pool)[0].Process.Kill()
	harness.Pause(t, 20*time.Second)

	runAdmin(t, admin, "backup restore --resume --yes --cell "+pool+" --into cell-b --target "+target,
		succeeded)
	runAdmin(t, admin, "job list --tenant acme", "invoice.export", succeeded)
}
