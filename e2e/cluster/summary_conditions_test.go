package cluster

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// These tests play overlapping events, and check that the conditions show each of them.

func TestAnOutageComesBeforeTheBudgetThatItsRetriesSpend(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		s, overview := day{begin: byCommand("budget create mail --shared-limit 4/s --operation invoice")}.start(t)
		harness.Pause(t, time.Minute)
		s.locked(func() {
			s.deploy = func(in *invoice) {
				in.failures, in.takes = always, 100*time.Millisecond
				in.Retry = &pb.RetryPolicy{AttemptsMax: 20, DelayMin: durationpb.New(time.Second)}
			}
		})

		// A total outage must never seem to improve.
		var failed float64
		for range 8 {
			harness.Pause(t, 10*time.Second)
			all := overview().GetConditions()
			if len(all) == 0 || all[0].Kind != problem.FailingJobs {
				continue
			}

			part := float64(all[0].Count) / float64(all[0].Total)
			if part < failed-0.05 {
				t.Errorf("the failures fell from %.2f: %s", failed, all[0].Summary)
			}
			failed = part
		}

		all := overview().GetConditions()
		waitsForBudget := func(p *pb.Problem) bool { return p.GetObstacle().GetName() == "mail" }
		if failed < 0.99 || all[0].Command != "fairlead operation pause invoice" ||
			!slices.ContainsFunc(all[1:], waitsForBudget) {
			t.Errorf("want the outage, and then the late jobs:\n%s", s.run("top"))
		}

		// The failures of the last minute are still listed, but their advice has been followed.
		s.CLI(nil, "operation", "pause", "invoice")
		harness.Pause(t, 3*time.Second)
		if out := s.run("status"); strings.Contains(out, "fairlead operation pause") ||
			!strings.Contains(out, "It is now paused") {
			t.Errorf("after the pause:\n%s", out)
		}
		for _, command := range []string{"status", "problem list", "tenant health acme", "explain acme"} {
			if out := s.run(command); strings.Contains(out, "retries continue") {
				t.Errorf("%s ignores the pause:\n%s", command, out)
			}
		}
	})
}

func TestALargeJobThatABudgetWaitsForIsNamed(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		s, _ := day{deploy: nobodyIsAwake}.start(t)
		s.CLI(nil, "budget", "create", "db", "--shared-limit", "10 connections")
		submit := func(tenant string, units int32, takes time.Duration) {
			s.submit(tenant, func(in *invoice) {
				in.Budgets, in.takes = map[string]int32{"db": units}, takes
			})
			harness.Pause(t, 5*time.Second)
		}

		harness.Pause(t, lookEvery)
		submit("acme", 3, 10*time.Minute)
		submit("globex", 8, time.Second)
		for range 4 {
			submit("hooli", 1, time.Second)
		}

		large := regexp.MustCompile(`3 of its 10 units are in use. .* job_\S+ of globex, which needs 8`)
		if out := s.run("status"); !large.MatchString(out) {
			t.Errorf("the status does not name the large job:\n%s", out)
		}
		if out := s.run("explain hooli"); strings.Contains(out, "used up") {
			t.Errorf("explain calls the budget used up:\n%s", out)
		}
	})
}

func TestANewLeaderSoonFindsItsWorkers(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		s, overview := day{begin: beginImport}.start(t)
		harness.Pause(t, 30*time.Second)

		replica := s.Replicas("cell-a")[0]
		replica.Process.Kill()
		replica.Launch()

		// Until the workers have reconnected, the leader must not assume that they will.
		reconnected := time.Now().Add(2 * time.Second)
		for range 100 {
			harness.Pause(t, 200*time.Millisecond)
			for _, p := range overview().GetConditions() {
				stillMissing := p.Kind == problem.NoWorker && time.Now().After(reconnected)
				if stillMissing || p.Kind == problem.LostWorkers {
					t.Fatalf("the status says: %s", p.Summary)
				}
			}
		}
	})
}

func TestEachOfALanesObstaclesGetsItsJobs(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		s, overview := day{deploy: nobodyIsAwake}.start(t)
		s.submit("acme", func(in *invoice) { in.Operation = "misspelled" })
		s.burst(300, pb.Class_CLASS_INTERACTIVE, "acme")
		harness.Pause(t, 15*time.Second)

		late := map[string]int64{}
		for _, p := range overview().GetConditions() {
			late[p.GetObstacle().GetReason()] += p.GetObstacle().GetLateJobs()
		}
		if late["no_worker"] != 1 || late[problem.SlotsReason] < 100 {
			t.Errorf("want one job without a worker, beside a backlog:\n%s", s.run("top"))
		}
	})
}

func TestATransferHidesNoMissingWorker(t *testing.T) {
	for name, scene := range map[string]struct {
		env    []string // of the cell
		worker string   // the operation of a worker, if any
		dies   bool
	}{
		"no worker":        {},
		"no recorder":      {env: []string{"FAIRLEAD_AGENT_LIMITS_COST_BYTES_MAX=0"}},
		"a misspelled job": {worker: "mail"},
		"a dead worker":    {worker: "pdf", dies: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				c := harness.StartCluster(t, harness.ClusterConfig{
					Control: 1, Cells: map[string]int{"cell-a": 3}, Tenants: []string{"acme"},
					Each: func(a *harness.Agent) {
						if a.Role == "cell" {
							a.Env = append(a.Env, scene.env...)
						}
					},
				})
				if scene.worker != "" {
					hang := func(ctx context.Context, _ *worker.Task) (client.Payload, error) {
						<-ctx.Done()
						return client.Payload{}, ctx.Err()
					}
					record := newSceneRecord(t, c)
					w := record.startWorker(worker.Config{Slots: 2}, hang, scene.worker)
					harness.Pause(t, 15*time.Second)
					if scene.dies {
						w.kill()
					}
				}

				token := string(c.ClientConfig("acme").Token)
				for range 4 {
					c.CLI(nil, "job", "submit", "pdf", "--token", token)
				}
				harness.Pause(t, 20*time.Second)
				c.CLI(nil, "cluster", "transfer", "--cell", "cell-a")

				for range 30 {
					out, err := c.TryCLI(nil, "status", "--check")
					if err == nil || strings.Contains(out, "for a slot") {
						t.Fatalf("the status says:\n%s", out)
					}
					harness.Pause(t, 200*time.Millisecond)
				}
			})
		})
	}
}

// The worker has just taken jobs, and the previous leader's last report still blames the flood.
func TestATransferHidesNoOutageDuringAFlood(t *testing.T) {
	for name, otherClass := range map[string]bool{"alone": false, "beside another class": true} {
		t.Run(name, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				c := harness.StartCluster(t, harness.ClusterConfig{
					Control: 1, Cells: map[string]int{"cell-a": 3},
					Tenants: []string{"acme", "globex"},
				})
				work := func(ctx context.Context, _ *worker.Task) (client.Payload, error) {
					return client.Payload{}, client.Pause(ctx, time.Second)
				}
				record := newSceneRecord(t, c)
				startWorker := func(class cell.Class) *sceneWorker {
					cfg := worker.Config{Slots: 4, Classes: []cell.Class{class}}
					return record.startWorker(cfg, work, "pdf")
				}

				if otherClass {
					startWorker(cell.ClassBatch)
					globex, job := c.Client("globex"), client.Job{Operation: "pdf", Class: cell.ClassBatch}
					for job.Delay = 0; job.Delay < time.Minute; job.Delay += time.Second / 2 {
						submitRepeated(t, globex, job, 1)
					}
				}
				w := startWorker(cell.ClassInteractive)
				submitRepeated(t, c.Client("acme"), client.Job{Operation: "pdf"}, 200)
				harness.Pause(t, 20*time.Second)
				c.CLI(nil, "status", "--check")

				w.kill()
				c.CLI(nil, "cluster", "transfer", "--cell", "cell-a")

				for range 30 {
					harness.Pause(t, 300*time.Millisecond)
					if out, err := c.TryCLI(nil, "status", "--check"); err == nil {
						t.Fatalf("the status says:\n%s", out)
					}
				}
			})
		})
	}
}

func TestALoweredCapOfTheOnlyActiveTenantFailsTheCheck(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		c := harness.StartCluster(t, harness.ClusterConfig{
			Control: 1, Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme"},
		})
		work := func(ctx context.Context, _ *worker.Task) (client.Payload, error) {
			return client.Payload{}, client.Pause(ctx, time.Second)
		}
		newSceneRecord(t, c).startWorker(worker.Config{Slots: 8}, work, "pdf")

		acme, job := c.Client("acme"), client.Job{Operation: "pdf"}
		submitFor := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); harness.Pause(t, time.Second/3) {
				submitRepeated(t, acme, job, 1)
			}
		}
		submitFor(2 * time.Minute)
		c.CLI(nil, "status", "--check")

		c.CLI(nil, "tenant", "update", "acme", "--running-max", "1")
		submitFor(time.Minute)
		if out, err := c.TryCLI(nil, "status", "--check"); err == nil {
			t.Errorf("the status says:\n%s", out)
		}
	})
}
