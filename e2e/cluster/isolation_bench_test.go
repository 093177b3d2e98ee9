package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// BenchmarkIsolation measures isolation across cells with default settings and 12 floating workers
// of 4 slots. Each scene has its own cluster, and all run at once for about three minutes.
func BenchmarkIsolation(b *testing.B) {
	harness.NeedCluster(b)
	scenes := []sceneSpec{
		{play: (*fleetScene).pulse},
		{play: (*fleetScene).reports},
		{play: (*fleetScene).reserved},
		{play: (*fleetScene).share},
		{play: (*fleetScene).mixedWhale},
		{play: (*fleetScene).shortWhale},
		{play: (*fleetScene).oneByOne, pinnedSlots: 16},
		{play: (*fleetScene).placement, env: []string{"FAIRLEAD_AGENT_DEMAND_HOUR=30s"}},
	}
	var clusters []*fleetScene
	for _, scene := range scenes {
		clusters = append(clusters, newFleetScene(b, scene.env))
	}
	results := make([]map[string]float64, len(scenes))
	var all sync.WaitGroup
	for i, s := range clusters {
		all.Go(func() { results[i] = s.run(scenes[i]) })
	}
	all.Wait()
	for _, metrics := range results {
		for unit, value := range metrics {
			b.ReportMetric(value, unit)
		}
	}
}

type sceneSpec struct {
	play        func(*fleetScene) map[string]float64
	pinnedSlots int      // of one worker in cell-b, which replaces the fleet
	env         []string // of the control plane
}

// fleetScene is a cluster with a record of every job. Times are in seconds since its workers
// started.
type fleetScene struct {
	b       *testing.B
	ctx     context.Context //nolint:containedctx // it is the scene's lifetime
	cluster *harness.Cluster
	whale   *migrator
	small   []string // the tenants of cell-b
	clients map[string]*client.Client
	began   time.Time
	tasks   sync.WaitGroup

	mu   sync.Mutex
	jobs []*sceneJob
}

type sceneJob struct {
	group              string
	run, sent, started float64 // started is infinite while the job waits
}

// newFleetScene starts two pooled cells and a spare.
func newFleetScene(b *testing.B, env []string) *fleetScene {
	b.Helper()
	s := &fleetScene{b: b, clients: map[string]*client.Client{}}
	placed := map[string]string{"whale": "cell-a", "neighbor": "cell-a"}
	for i := range 12 {
		s.small = append(s.small, fmt.Sprint("small-", i))
		placed[s.small[i]] = "cell-b"
	}
	tenants := append([]string{"whale", "neighbor"}, s.small...)
	s.cluster = harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1, dedicated: 1},
		Dedicated: []string{dedicated}, Tenants: tenants, Placed: placed,
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = append(a.Env, env...)
			}
		},
	})
	for _, id := range tenants {
		s.clients[id] = s.cluster.Client(id)
	}
	s.whale = newMigrator(b, s.cluster, "whale")
	return s
}

func (s *fleetScene) run(scene sceneSpec) map[string]float64 {
	ctx, stop := context.WithCancel(s.b.Context())
	defer s.tasks.Wait()
	defer stop()
	s.ctx, s.began = ctx, time.Now()
	registry := worker.NewRegistry()
	s.check(registry.Add("notify", s.handle))
	s.check(registry.Add("export", s.handle))
	workers, slots, settings := 12, 4, s.cluster.ClientConfig("worker")
	if scene.pinnedSlots > 0 {
		workers, slots, settings.Cell = 1, scene.pinnedSlots, "cell-b"
	}
	for range workers {
		w, err := worker.New(worker.Config{
			Client: settings, Slots: slots, DrainTimeout: -1,
			Logger: slog.New(slog.DiscardHandler),
		}, registry)
		if err != nil {
			s.b.Error(err)
			return nil
		}
		s.tasks.Go(func() { s.check(w.Run(ctx)) })
	}
	return scene.play(s)
}

func (s *fleetScene) check(err error) {
	if err != nil && s.ctx.Err() == nil {
		s.b.Error(err)
	}
}

func (s *fleetScene) cli(args ...string) {
	_, err := s.cluster.TryCLI(nil, args...)
	s.check(err)
}

func (s *fleetScene) now() float64 { return time.Since(s.began).Seconds() }

// sleepUntil returns false if the scene has ended.
func (s *fleetScene) sleepUntil(t float64) bool {
	_ = client.Pause(s.ctx, time.Duration(max(0, t-s.now())*float64(time.Second))) // checked below
	return s.ctx.Err() == nil
}

func (s *fleetScene) handle(_ context.Context, task *worker.Task) (client.Payload, error) {
	n, err := strconv.Atoi(task.Labels["n"])
	s.mu.Lock()
	j := s.jobs[n]
	j.started = min(j.started, s.now())
	s.mu.Unlock()
	s.sleepUntil(s.now() + j.run)
	return client.Payload{}, err
}

// submit adds jobs that run for mean seconds, give or take a half. Those of the group "short" are
// interactive, and those of "report" all take the same time.
func (s *fleetScene) submit(group, tenant string, n int, mean float64) {
	job := client.Job{Operation: "export", Class: cell.ClassBatch}
	if group == "short" {
		job = client.Job{Operation: "notify"}
	}

	runs := slices.Repeat([]float64{mean}, n)
	if group != "report" {
		for i := range runs {
			runs[i] *= 0.5 + rand.Float64()
		}
	}
	s.submitRuns(group, tenant, job, runs...)
}

// submitRuns adds a copy of the job for each run time.
func (s *fleetScene) submitRuns(group, tenant string, job client.Job, runs ...float64) {
	var jobs []client.Job
	s.mu.Lock()
	for _, run := range runs {
		job.Labels = map[string]string{"n": strconv.Itoa(len(s.jobs))}
		jobs = append(jobs, job)
		s.jobs = append(s.jobs, &sceneJob{group, run, s.now(), math.Inf(1)})
	}
	s.mu.Unlock()
	for chunk := range slices.Chunk(jobs, 200) {
		_, err := s.clients[tenant].SubmitAll(s.ctx, chunk)
		s.check(err)
	}
}

// shortJobs submits Poisson arrivals that keep some slots busy, in the background.
func (s *fleetScene) shortJobs(tenants []string, slots, until float64) {
	const mean = 0.8
	s.tasks.Go(func() {
		for t := s.now(); t < until && s.sleepUntil(t); t += rand.ExpFloat64() * mean / slots {
			s.submit("short", tenants[rand.IntN(len(tenants))], 1, mean)
		}
	})
}

// measure returns a group's p95 wait and average slots since the given time. A job that has not
// started counts with its wait so far.
func (s *fleetScene) measure(group string, since float64) (p95, slots float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, waits := s.now(), []float64{0}
	for _, j := range s.jobs {
		if j.group != group {
			continue
		}
		slots += max(0, min(now, j.started+j.run)-max(since, j.started)) / (now - since)
		if j.sent >= since {
			waits = append(waits, min(j.started, now)-j.sent)
		}
	}
	slices.Sort(waits)
	return waits[len(waits)*95/100], slots
}

// pulse has small tenants that are busy for 20 s of every minute, beside a flood in the other cell.
func (s *fleetScene) pulse() map[string]float64 {
	s.shortJobs(s.small, 8, 20)
	s.sleepUntil(20)
	s.submit("flood", "whale", 400, 60)
	for _, t := range []float64{80, 140} {
		s.sleepUntil(t)
		s.shortJobs(s.small, 8, t+20)
	}
	s.sleepUntil(170)
	wait, _ := s.measure("short", 60)
	_, flood := s.measure("flood", 60)
	return map[string]float64{"pulse-p95-s": wait, "pulse-flood-slots": flood}
}

// reports has ten tenants that each start a report every 55 s, beside a flood in the other cell.
func (s *fleetScene) reports() map[string]float64 {
	for _, tenant := range s.small[:10] {
		s.tasks.Go(func() {
			for t := 5.0; s.sleepUntil(t); t += 55 {
				s.submit("report", tenant, 1, 5)
			}
		})
	}

	s.sleepUntil(20)
	s.submit("flood", "whale", 400, 120)
	s.sleepUntil(180)
	wait, _ := s.measure("report", 20)
	return map[string]float64{"reports-p95-s": wait}
}

func (s *fleetScene) reserved() map[string]float64 {
	s.cli("tenant", "update", s.small[0], "--reservation", "batch=8")
	for _, id := range s.small[1:9] {
		s.submit("other", id, 1, 300)
	}
	s.sleepUntil(15)
	s.submit("flood", "whale", 200, 300)
	s.sleepUntil(100)
	s.submit("reserved", s.small[0], 8, 300)
	s.sleepUntil(110)
	longest, _ := s.measure("reserved", 90)
	return map[string]float64{"reserved-max-s": longest}
}

// share adds a backlog in the second cell to two in the first.
func (s *fleetScene) share() map[string]float64 {
	s.submit("flood", "whale", 400, 20)
	s.submit("flood", "neighbor", 400, 20)
	s.sleepUntil(50)
	s.submit("third", s.small[0], 400, 20)
	s.sleepUntil(170)
	_, third := s.measure("third", 130)
	return map[string]float64{"third-slots": third}
}

// moveWhale migrates the whale to the spare, and returns the time of the cutover.
func (s *fleetScene) moveWhale() float64 {
	s.cli("tenant", "update", "whale", "--cell", dedicated)
	s.cli("migrate", "start", "--tenant", "whale", "--to-cell", dedicated)
	const timeout = 300
	for s.whale.current().GetState() != pb.MigrationState_MIGRATION_STATE_CUT_OVER {
		if s.now() > timeout || !s.sleepUntil(s.now()+0.5) {
			s.b.Errorf("the migration did not cut over: %v", s.whale.current())
			break
		}
	}
	return s.now()
}

// mixedWhale moves a tenant that has short jobs beside a backlog of long ones.
func (s *fleetScene) mixedWhale() map[string]float64 {
	s.shortJobs([]string{"whale"}, 4, math.Inf(1))
	s.sleepUntil(25)
	s.submit("flood", "whale", 1000, 15)
	s.sleepUntil(40)
	cutover := s.moveWhale()
	s.sleepUntil(cutover + 30)
	wait, _ := s.measure("short", cutover)
	return map[string]float64{"whale-p95-s": wait}
}

// shortWhale moves a tenant that has a large backlog of short jobs.
func (s *fleetScene) shortWhale() map[string]float64 {
	s.shortJobs([]string{"neighbor"}, 1, math.Inf(1))
	s.submit("flood", "whale", 16_000, 1)
	s.sleepUntil(60)
	_, before := s.measure("flood", 50)
	cutover := s.moveWhale()
	s.sleepUntil(cutover + 10)
	_, after := s.measure("flood", cutover)
	return map[string]float64{"whale-slots-before": before, "whale-slots-after": after}
}

// oneByOne floods an idle cell with single jobs. Quiet tenants arrive afterwards.
func (s *fleetScene) oneByOne() map[string]float64 {
	s.sleepUntil(5)
	for range 100 {
		s.submit("flood", s.small[0], 1, 30)
	}
	began := s.now()
	for i := range 120 {
		s.submit("short", s.small[1+i%10], 1, 0.1)
		s.sleepUntil(s.now() + rand.ExpFloat64()/2)
	}
	wait, _ := s.measure("short", began)
	_, flood := s.measure("flood", began)
	return map[string]float64{"one-by-one-p95-s": wait, "one-by-one-flood-slots": flood}
}

// placement creates 200 tenants, moves an idle one, and reads the demand of one that holds a slot.
func (s *fleetScene) placement() map[string]float64 {
	conn, metrics := s.cluster.Conn("admin"), map[string]float64{}
	tenants := fairleadv1connect.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
	placement := fairleadv1connect.NewPlacementServiceClient(conn.HTTP, conn.URL, conn.Options...)
	for i := range 200 {
		_, err := tenants.CreateTenant(s.ctx, &pb.CreateTenantRequest{Id: fmt.Sprint("new-", i)})
		s.check(err)
	}
	s.cli("tenant", "update", "neighbor", "--running-max", "1")
	s.submit("other", "neighbor", 20, 20)
	s.submit("short", "whale", 2, 0.1)
	s.sleepUntil(30)
	s.cli("tenant", "update", "whale", "--cell", dedicated)
	request := &pb.PlanMigrationRequest{Tenant: "whale", Target: dedicated}
	plan, err := s.whale.client.PlanMigration(s.ctx, request)
	s.check(err)
	for _, step := range plan.GetSteps() {
		if step.GetState() < pb.MigrationState_MIGRATION_STATE_CUT_OVER {
			metrics["idle-move-plan-s"] += step.GetTime().AsDuration().Seconds()
		}
	}
	metrics["idle-move-s"] = s.moveWhale() - 30
	s.sleepUntil(170)
	shown, err := placement.ShowPlacement(s.ctx, &pb.ShowPlacementRequest{PageSize: 500})
	s.check(err)
	for _, a := range shown.GetAssignments() {
		if a.GetTenant() == "neighbor" {
			metrics["one-slot-demand"] = a.GetDemand().GetCompute()
		}
		if strings.HasPrefix(a.GetTenant(), "new-") && a.GetClass() == pb.Class_CLASS_BATCH {
			metrics["new-tenants-"+a.GetCell()]++
		}
	}
	return metrics
}
