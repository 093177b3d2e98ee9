package cluster

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// holdScene is an installation whose tenant acme has one job of each kind that a hold concerns.
type holdScene struct {
	t      *testing.T
	admin  client.Config
	acme   *client.Client
	asAcme client.Config
	worker *client.Conn
	target string
	jobs   map[string]string // ids by operation
	// restart kills every process and starts it again.
	restart func()
}

// holdDeadline is how long after its submission the scene's expiring job expires. The backup must be
// finished well before that.
const holdDeadline = 15 * time.Second

func (s *holdScene) run(line string, parts ...string) string {
	s.t.Helper()
	return runAdmin(s.t, s.admin, line, parts...)
}

func (s *holdScene) submit(operation, flags string) {
	s.t.Helper()
	out := runAdmin(s.t, s.asAcme, "job submit -o name "+operation+" "+flags, succeeded)
	s.jobs[operation] = strings.Fields(out)[0]
}

func (s *holdScene) fill() {
	s.jobs = map[string]string{}
	s.submit("plain", "")
	s.submit("charge", "--at-most-once")
	s.submit("charge.tomorrow", "--at-most-once --delay 24h")

	soon := (holdDeadline - 2*time.Second).String()
	runAdmin(s.t, s.asAcme, "schedule create bill bill --at-most-once --at "+soon, succeeded)
	s.submit("charge.soon", "--at-most-once --delay "+soon)
	s.submit("expiring", "--deadline "+holdDeadline.String())
}

// backUp takes a backup, and lets the original pass the deadline.
func (s *holdScene) backUp() {
	s.fill()
	s.run("backup create", succeeded)
	s.await("expiring", pb.JobState_JOB_STATE_EXPIRED)
}

func (s *holdScene) await(operation string, want pb.JobState) (job *pb.Job) {
	s.t.Helper()
	harness.Eventually(s.t, moveTimeout, operation+" is "+want.String(), func() bool {
		job, _ = s.acme.Get(s.t.Context(), s.jobs[operation])
		return job.GetState() == want
	})
	return job
}

// lease returns the operations of the jobs that a worker gets within a second.
func (s *holdScene) lease(operations ...string) (leased []string) {
	workers := rpc.NewWorkerServiceClient(s.worker.HTTP, s.worker.URL, s.worker.Options...)
	resp, _ := workers.Lease(s.t.Context(), &pb.LeaseRequest{
		Session: "w" + time.Now().Format("150405.000"), Operations: operations, Slots: 16,
		Wait: durationpb.New(time.Second),
	})
	for _, l := range resp.GetLeases() {
		leased = append(leased, l.GetOperation())
	}
	return leased
}

func (s *holdScene) awaitStart(operation string) {
	s.t.Helper()
	harness.Eventually(s.t, moveTimeout, operation+" starts", func() bool {
		return slices.Contains(s.lease(operation), operation)
	})
}

func (s *holdScene) targetFiles() (files []string) {
	_ = fs.WalkDir(os.DirFS(s.target), ".", func(path string, _ fs.DirEntry, _ error) error {
		files = append(files, path)
		return nil
	})
	return files
}

// wantHold checks that jobs are accepted, that nothing else happens, and that status says so.
func (s *holdScene) wantHold() {
	s.t.Helper()
	s.await("plain", pb.JobState_JOB_STATE_READY)
	s.submit("new", "--at-most-once")
	if leased := s.lease("plain", "new", "expiring", "charge", "bill"); len(leased) > 0 {
		s.t.Errorf("%v started during the hold", leased)
	}

	s.await("expiring", pb.JobState_JOB_STATE_READY)
	if out := s.run("job list -o name --tenant acme --operation bill", succeeded); strings.Contains(out, "job_") {
		s.t.Errorf("a schedule fired during the hold: %s", out)
	}
	harness.Eventually(s.t, moveTimeout, "status reports the hold", func() bool {
		out := s.run("status --check")
		return strings.Contains(out, "on hold") && !strings.HasSuffix(out, succeeded)
	})
	s.run("status", "fairlead cluster resume")
	s.run("explain --tenant acme "+s.jobs["plain"], "on hold", "fairlead cluster resume")
}

// wantResumed checks the end of a restore's hold.
func (s *holdScene) wantResumed() {
	s.t.Helper()
	s.awaitStart("plain")
	s.await("expiring", pb.JobState_JOB_STATE_EXPIRED)
	s.await("charge.tomorrow", pb.JobState_JOB_STATE_DELAYED)
	harness.Eventually(s.t, moveTimeout, "the schedule catches up", func() bool {
		s.jobs["bill"] = strings.Fields(s.run("job list -o name --tenant acme --operation bill"))[0]
		return strings.HasPrefix(s.jobs["bill"], "job_")
	})

	for _, operation := range []string{"charge", "charge.soon", "bill"} {
		if job := s.await(operation, pb.JobState_JOB_STATE_FAILED); job.GetError() != engine.MayHaveRunError {
			s.t.Errorf("%s failed with %q", operation, job.GetError())
		}
	}
	s.run("job retry --tenant acme "+s.jobs["charge"], succeeded)
	s.awaitStart("charge")

	if out := s.run("status"); strings.Contains(out, "on hold") {
		s.t.Errorf("status still reports a hold:\n%s", out)
	}
	s.run("backup create", succeeded)
}

// restore runs a restore, checks its hold through a restart unless it resumes, and checks the end.
// start starts whatever the restore has written offline. backupsHeld is set if it replaces the
// control plane.
func (s *holdScene) restore(flags string, resume, backupsHeld bool, start func()) {
	s.t.Helper()
	if resume {
		s.run("backup restore --yes --resume "+flags, succeeded)
		start()
		s.wantResumed()
		return
	}

	s.run("backup restore --yes "+flags, "on hold", "fairlead cluster resume\n", succeeded)
	files := s.targetFiles()
	start()
	s.await("charge", pb.JobState_JOB_STATE_FAILED)
	s.wantHold()
	s.restart()
	s.wantHold()

	if backupsHeld {
		s.run("backup create", "fairlead cluster resume", "exit status")
		harness.Pause(s.t, 6*time.Second) // a leader's first scheduled backup is due by then
		if now := s.targetFiles(); !slices.Equal(now, files) {
			s.t.Errorf("the backup target had %v, and now has %v", files, now)
		}
	}

	s.run("cluster resume", "resumed", succeeded)
	s.awaitStart("new")
	s.wantResumed()
}

func startHoldCluster(t *testing.T) (*harness.Cluster, *holdScene) {
	t.Helper()
	target := t.TempDir()
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, restoreCell: 1}, Tenants: []string{"acme", "globex"},
		Placed: map[string]string{"acme": pool, "globex": restoreCell},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = []string{"FAIRLEAD_AGENT_BACKUP_TARGET=" + target}
			}
		},
	})

	restart := func() {
		for _, a := range c.Agents("") {
			a.Process.Kill()
			a.Launch()
		}
		for _, a := range c.Agents("") {
			a.Healthy()
		}
	}
	return c, &holdScene{
		t: t, admin: c.ClientConfig("admin"), acme: c.Client("acme"), target: target,
		worker: dialCell(t, c, "worker", pool), restart: restart, asAcme: c.ClientConfig("acme"),
	}
}

func TestARestoredTenantIsOnHold(t *testing.T) {
	simulated.RunInSample(t, func(t *testing.T) { testRestoreHold(t, "--tenant acme --overwrite", false) })
}

func TestARestoredCellIsOnHold(t *testing.T) {
	simulated.Run(t, func(t *testing.T) { testRestoreHold(t, "--cell "+pool, false) })
}

func TestARestoredClusterIsOnHold(t *testing.T) {
	simulated.Run(t, func(t *testing.T) { testRestoreHold(t, "--all", false) })
}

func TestARestoredClusterResumesOnRequest(t *testing.T) {
	simulated.Run(t, func(t *testing.T) { testRestoreHold(t, "--all", true) })
}

func testRestoreHold(t *testing.T, flags string, resume bool) {
	t.Helper()
	c, s := startHoldCluster(t)
	s.backUp()

	switch flags {
	case "--all":
		loseDisks(t, c, c.Agents(""))
		c.Bootstrap()
	case "--cell " + pool:
		loseDisks(t, c, c.Replicas(pool))
	}
	s.restore(flags, resume, flags == "--all", func() {
		if flags != "--all" && strings.Contains(s.run("tenant get globex", succeeded), "hold") {
			t.Error("a tenant that was not restored is on hold")
		}
	})
}

func TestARestoredServerIsOnHold(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	for name, resume := range map[string]bool{"by default": false, "with resume": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			target := t.TempDir()
			server := harness.NewServer(t, harness.Config{
				Tenants: []string{"acme"}, Env: []string{"FAIRLEAD_DEV_BACKUP_TARGET=" + target},
			})
			server.Start()
			s := &holdScene{
				t: t, admin: server.ClientConfig("admin"), acme: server.Client("acme"), target: target,
				worker: server.Conn("worker"), asAcme: server.ClientConfig("acme"),
				restart: func() { server.Kill(); server.Start() },
			}
			s.backUp()

			server.Kill()
			if err := os.RemoveAll(server.Dir()); err != nil {
				t.Fatal(err)
			}
			s.restore("--target "+target+" --dir "+server.Dir(), resume, true, func() { server.Start() })
		})
	}
}

func TestAnOperatorsHold(t *testing.T) { simulated.Run(t, testOperatorsHold) }

func testOperatorsHold(t *testing.T) {
	_, s := startHoldCluster(t)
	s.fill()
	s.run("tenant pause globex", succeeded)
	s.run("cluster hold", "All tenants are on hold", succeeded)
	harness.Pause(t, holdDeadline)

	s.restart()
	s.wantHold()
	s.run("backup create", succeeded)

	s.run("cluster resume", succeeded)
	s.await("expiring", pb.JobState_JOB_STATE_EXPIRED)
	for _, operation := range []string{"charge", "charge.soon", "bill"} {
		s.awaitStart(operation)
	}
	s.run("tenant get globex", "Paused", succeeded)
	s.run("cluster resume", "Nothing was on hold", succeeded)
}

// A backup from the time of a hold must not stop the cells that have survived.
func TestResumingARestoreLiftsTheBackupsHold(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		c, s := startHoldCluster(t)
		s.fill()
		s.run("cluster hold", succeeded)
		s.run("backup create", succeeded)
		s.run("cluster resume", succeeded)

		loseDisks(t, c, c.Agents(launch.RoleControl))
		c.Bootstrap()
		for _, flags := range []string{"--all", "--control"} {
			if out := s.run("backup restore --yes --resume "+flags, succeeded); strings.Contains(out, "on hold") {
				t.Errorf("something is on hold after %s:\n%s", flags, out)
			}
			s.run("backup restore --yes --control", "Backups are on hold", succeeded)
		}
		s.awaitStart("plain")
	})
}

func TestBelowItsLevelARestoreNeedsResume(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		c := harness.StartCluster(t, harness.ClusterConfig{
			Control: 1, Cells: map[string]int{pool: 1}, Tenants: []string{"acme"},
			BootstrapFlags: []string{"--upgrade=false"},
		})
		admin, target := c.ClientConfig("admin"), " --target "+t.TempDir()
		submitBackupJobs(t, c.Client("acme"), 0, 3)
		runAdmin(t, admin, "backup create"+target, succeeded)

		restore := "backup restore --yes --tenant acme --overwrite" + target
		runAdmin(t, admin, restore, "cluster upgrade", "--resume", "exit status 4")
		runAdmin(t, admin, restore+" --resume", succeeded)
		wantServed(t, c.Client("acme"), 3)
	})
}
