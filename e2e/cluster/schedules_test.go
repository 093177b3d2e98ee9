package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func everySecond(id string, class cell.Class) client.Schedule {
	return client.Schedule{
		ID: id, Cron: "@every 1s", Job: client.Job{Operation: "tick", Class: class},
		Overlap: fairleadv1.Overlap_OVERLAP_ALLOW, CatchUp: fairleadv1.CatchUp_CATCH_UP_ALL,
	}
}

// Schedules fire every second while their cell's leader is killed and their tenant moves. With the
// classes in two cells, every call finds its schedule.
func TestSchedulesInACluster(t *testing.T) { simulated.Run(t, testSchedulesInACluster) }

func testSchedulesInACluster(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 3, dedicated: 1}, Dedicated: []string{dedicated},
		Tenants: []string{"whale"},
	})
	ctx, whale, m := t.Context(), c.Client("whale"), newMigrator(t, c, "whale")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, class := range cell.Classes() {
		must(whale.CreateSchedule(ctx, everySecond(class.String(), class)))
	}
	fireOn := func() {
		since := time.Now()
		for _, class := range cell.Classes() {
			harness.Eventually(t, time.Minute, "the schedule fires", func() bool {
				s, _ := whale.GetSchedule(ctx, class.String())
				runs := s.GetStatus().GetRuns()
				return len(runs) > 0 && runs[0].GetFireTime().AsTime().After(since)
			})
		}
	}
	fireOn()
	killed := c.MustLead(pool)
	killed.Process.Kill()
	fireOn()
	killed.Launch()

	runTicks(t, c, dedicated)
	options := shortCanary()
	options.Manual, options.CanaryJobs = true, new(int64(0))
	m.startWith(dedicated, options)
	m.awaitState(fairleadv1.MigrationState_MIGRATION_STATE_READY)
	m.act(fairleadv1.MigrationAction_MIGRATION_ACTION_SWITCH)
	harness.Eventually(t, time.Minute, "one class has moved", func() bool {
		return slices.ContainsFunc(m.current().GetLanes(), func(l *fairleadv1.MigrationLane) bool {
			return l.GetOwner() == dedicated
		})
	})
	for i, class := range cell.Classes() {
		s := client.Schedule{ID: "apart", Cron: "@yearly", Job: everySecond("", class).Job}
		must(whale.CreateSchedule(ctx, s))
		_, err := whale.CreateSchedule(ctx, everySecond(s.ID, cell.Classes()[1-i]))
		if !errors.Is(err, client.ErrAlreadyExists) {
			t.Errorf("the id of a schedule of the class %v was given again: %v", class, err)
		}
		s.TimeZone = "Asia/Tokyo"
		must(whale.UpdateSchedule(ctx, s))
		must(whale.PauseSchedule(ctx, s.ID))
		must(whale.BackfillSchedule(ctx, s.ID, client.Backfill{
			Start: time.Now().AddDate(-2, 0, 0),
		}))
		must(nil, whale.StopBackfill(ctx, s.ID))
		must(whale.RunSchedule(ctx, s.ID, true))
		must(whale.ResumeSchedule(ctx, s.ID))
		listed := 0
		for s, err := range whale.ListSchedules(ctx) {
			must(s, err)
			listed++
		}
		must(nil, whale.DeleteSchedule(ctx, s.ID))
		_, err = whale.GetSchedule(ctx, s.ID)
		if !errors.Is(err, client.ErrNotFound) || listed != 3 {
			t.Errorf("%d were listed, and after the deletion: %v", listed, err)
		}
	}
	m.act(fairleadv1.MigrationAction_MIGRATION_ACTION_SWITCH)
	m.cutOver()
	fireOn()
	for _, class := range cell.Classes() {
		s, err := whale.PauseSchedule(ctx, class.String())
		must(s, err)
		wantEverySecondOnce(t, whale, s)
	}
}

// runTicks starts a worker, because a tenant cannot migrate to a cell without one for its jobs.
func runTicks(t *testing.T, c *harness.Cluster, cellName string) {
	t.Helper()
	handlers := worker.NewRegistry()
	worker.Handle(handlers, "tick", func(context.Context, *worker.Job[any]) error { return nil })
	w, err := worker.New(worker.Config{
		Client: c.ClientConfig("worker"), Cell: cellName, Logger: slog.New(slog.DiscardHandler),
	}, handlers)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- w.Run(t.Context()) }()
	t.Cleanup(func() { t.Log("the worker ended with:", <-ended) })
}

// wantEverySecondOnce checks the jobs of a paused schedule.
func wantEverySecondOnce(t *testing.T, tenant *client.Client, s *fairleadv1.Schedule) {
	t.Helper()
	id := s.GetId()
	var got, want []string
	filter := client.Filter{Labels: map[string]string{schedule.LabelSchedule: id}}
	for j, err := range tenant.List(t.Context(), filter) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, j.GetLabels()[schedule.LabelFireTime])
	}
	last := s.GetStatus().GetRuns()[0].GetFireTime().AsTime()
	for at := s.GetStatus().GetCreateTime().AsTime(); at.Before(last); {
		at = at.Add(time.Second)
		want = append(want, at.Format(time.RFC3339))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("%s has jobs for %v, want %v", id, got, want)
	}
}

// BenchmarkMidnight has FAIRLEAD_SCHEDULES schedules of ten tenants fire at one instant, with a
// spread of FAIRLEAD_SPREAD_SECONDS and then without. It compares the time that another tenant's
// submissions take meanwhile with that before and after.
func BenchmarkMidnight(b *testing.B) {
	n := intFromEnv(b, "FAIRLEAD_SCHEDULES", 10_000)
	spread := time.Duration(intFromEnv(b, "FAIRLEAD_SPREAD_SECONDS", 600)) * time.Second
	tenants := []string{"neighbour"}
	for i := range 10 {
		tenants = append(tenants, fmt.Sprint("tenant-", i))
	}
	s := harness.NewServer(b, harness.Config{Tenants: tenants})
	s.Start()
	neighbour, quietFor := s.Client("neighbour"), min(spread/2, 20*time.Second)
	quiet := timeSubmissions(b, neighbour, time.Now().Add(quietFor))
	var phases [2][]time.Duration
	for i, spread := range []time.Duration{spread, 0} {
		midnight := time.Now().Add(2*time.Second + time.Duration(n)*time.Millisecond)
		for _, tenant := range tenants[1:] {
			createOneOffs(b, s.Client(tenant), n/10, client.Schedule{
				ID: fmt.Sprint(spread), At: midnight, Spread: spread,
				Job: client.Job{Operation: "op", Class: cell.ClassBatch},
			})
		}
		harness.Pause(b, time.Until(midnight))
		phases[i] = timeSubmissions(b, neighbour, midnight.Add(max(spread, time.Second)))
		harness.Eventually(b, time.Minute, "all schedules have fired", func() bool {
			return submittedBy(b, s, tenants[1:]) == (i+1)*(n/10*10)
		})
		quiet = append(quiet, timeSubmissions(b, neighbour, time.Now().Add(quietFor))...)
	}
	p95 := func(took []time.Duration) float64 {
		slices.Sort(took)
		return took[len(took)*95/100].Seconds()
	}
	b.ReportMetric(p95(quiet)*1000, "quiet-p95-ms")
	b.ReportMetric(p95(phases[0])/p95(quiet), "spread-p95-x")
	b.ReportMetric(p95(phases[1])/p95(quiet), "unspread-p95-x")
}

func createOneOffs(b *testing.B, tenant *client.Client, n int, like client.Schedule) {
	const callers = 32
	var calls sync.WaitGroup
	for first := range callers {
		calls.Go(func() {
			for i, s := first, like; i < n; i += callers {
				s.ID = fmt.Sprint(like.ID, "-", i)
				if _, err := tenant.CreateSchedule(b.Context(), s); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	calls.Wait()
}

func submittedBy(b *testing.B, server *harness.Server, tenants []string) (jobs int) {
	for _, tenant := range tenants {
		for s, err := range server.Client(tenant).ListSchedules(b.Context()) {
			if err != nil {
				b.Fatal(err)
			}
			jobs += int(s.GetStatus().GetSubmitted())
		}
	}
	return jobs
}

// timeSubmissions submits about 100 jobs a second, and returns how long each took.
func timeSubmissions(b *testing.B, tenant *client.Client, until time.Time) (took []time.Duration) {
	for time.Now().Before(until) {
		began := time.Now()
		if _, err := tenant.Submit(b.Context(), client.Job{Operation: "op"}); err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(began))
		harness.Pause(b, rand.N(20*time.Millisecond))
	}
	return took
}
