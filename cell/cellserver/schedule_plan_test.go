package cellserver_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
	"github.com/fairlead/fairlead/proto/timezone"
)

// The clock of a synctest bubble starts at midnight UTC on 1 January 2000.

func nowNanos() int64 { return time.Now().UnixNano() }

// openLeaping opens a cell whose clock can leap, because idling through days is slow.
func openLeaping(t *testing.T) (w *testCell, leapTo func(day, hour int)) {
	t.Helper()
	var skew atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(skew.Load())) }
	w = startCell(t, func(c *cellserver.Config) { c.Wall = now })
	return w, func(day, hour int) {
		for end := time.Date(2000, 1, day, hour, 0, 0, 0, time.UTC); now().Before(end); {
			skew.Add(int64(min(time.Hour, end.Sub(now()))))
			w.ScheduleService.Wake()
			time.Sleep(2 * time.Second)
		}
	}
}

// definition returns a plan's schedule that is created now.
func definition(cron string) *schedulespec.Definition {
	spec := cronSpec(cron, pb.Overlap_OVERLAP_ALLOW)
	spec.Spread, spec.Job.Retention = durationpb.New(time.Second), durationpb.New(7*24*time.Hour)
	return &schedulespec.Definition{
		Id: "s", Spec: spec, Generation: 1, Created: nowNanos(), Updated: nowNanos(),
		Since: nowNanos(),
	}
}

// edited returns a copy of a definition with a change that takes effect now.
func edited(
	d *schedulespec.Definition, change func(*schedulespec.Definition),
) *schedulespec.Definition {
	d = proto.CloneOf(d)
	d.Updated, d.Since = nowNanos(), nowNanos()
	change(d)
	return d
}

func onPlan(
	t *testing.T, tenant cell.TenantID, all ...*schedulespec.Definition,
) tenancy.TenantPolicy {
	t.Helper()
	stored, err := schedulespec.EncodePlan(&pb.StoredPlanSchedules{Plan: "pro", Schedules: all})
	if err != nil {
		t.Fatal(err)
	}
	return tenancy.TenantPolicy{
		Tenant: tenant, Weight: cell.WeightDefault, Epoch: 2, PlanSchedules: stored,
	}
}

// wantFired checks the fire times of all of acme's jobs, given as the day and the time in UTC.
func (w *testCell) wantFired(want ...string) {
	w.t.Helper()
	resp, err := w.Jobs().ListJobs(w.acme, &pb.ListJobsRequest{PageSize: 500})
	var got []string
	for _, j := range resp.GetJobs() {
		fired, _ := time.Parse(time.RFC3339, j.GetLabels()[schedule.LabelFireTime])
		got = append(got, fired.Format("2 15:04"))
	}
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		w.t.Fatalf("fired at %q, want %q: %v", got, want, err)
	}
}

func TestPlanScheduleFollowsItsDefinition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leapTo := openLeaping(t)
		d := definition("*/10 * * * *")
		time.Sleep(25 * time.Minute)
		p := onPlan(t, "acme", d)
		p.PlanJoined = cell.Instant(nowNanos())
		time.Sleep(6 * time.Minute) // the cell learns of the new member late
		w.storePolicy(p)
		time.Sleep(10 * time.Minute)
		w.wantFired("1 00:30", "1 00:40")

		d = edited(d, func(d *schedulespec.Definition) { d.Paused = true })
		w.storePolicy(onPlan(t, "acme", d))
		time.Sleep(20 * time.Minute)
		d = edited(d, func(d *schedulespec.Definition) { d.Paused = false })
		time.Sleep(10 * time.Minute) // and of the end of the pause
		w.storePolicy(onPlan(t, "acme", d))
		time.Sleep(time.Minute)
		w.wantFired("1 00:30", "1 00:40", "1 01:10")

		d = edited(d, func(d *schedulespec.Definition) { d.Spec.Cron = "13 * * * *" })
		time.Sleep(2 * time.Minute) // and of the edit
		w.storePolicy(onPlan(t, "acme", d))
		time.Sleep(time.Minute)
		if s := w.scheduleStatus(w.acme, "plan/s"); s.GetSkipped() != 2 || s.GetMissed() != 0 {
			t.Error(s)
		}

		w.storePolicy(onPlan(t, "acme"))
		list, err := w.Schedules().ListSchedules(w.acme, &pb.ListSchedulesRequest{})
		_, gone := w.Schedules().GetSchedule(w.acme, &pb.GetScheduleRequest{Id: "plan/s"})
		if err != nil || len(list.GetSchedules()) > 0 ||
			connect.CodeOf(gone) != connect.CodeNotFound {
			t.Errorf("after its deletion: %v, %v, %v", list, err, gone)
		}
		leapTo(2, 3)
		w.wantFired("1 00:30", "1 00:40", "1 01:10", "1 01:13")
		if due := stateOf(w.Node).NextDue(engine.DuePlanSchedule); due != 0 {
			t.Errorf("its record remains, due at %v", due.Time())
		}
	})
}

func TestPlanScheduleUsesTheTenantsZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leapTo := openLeaping(t)
		d := definition("0 9 * * *")
		d.Spec.TimeZone = "Europe/Berlin"
		p := onPlan(t, "acme", d)
		for i, zone := range []tenancy.TimeZone{"", "America/New_York", "Asia/Tokyo"} {
			p.TimeZone = zone
			w.storePolicy(p)
			leapTo(1, 10+40*i)
		}
		// New York's 1 January is not repeated, and Tokyo's 3 January is not left out.
		w.wantFired("1 08:00", "2 14:00", "3 00:00", "4 00:00")
		got, err := w.Schedules().GetSchedule(w.acme, &pb.GetScheduleRequest{Id: "plan/s"})
		x := got.GetSchedule()
		if x.GetPlan() != "pro" || x.GetSpec().GetTimeZone() != "Asia/Tokyo" {
			t.Error(x, err)
		}
	})
}

func TestScheduleEditsKeepOneRunPerDate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leapTo := openLeaping(t)
		spec := definition("0 9 * * *").GetSpec()
		w.newSchedule(w.acme, "s", spec)
		for i, zone := range []string{"America/New_York", "Asia/Tokyo"} {
			leapTo(1, 10+40*i)
			spec = proto.CloneOf(spec)
			spec.TimeZone = zone
			_, err := w.Schedules().UpdateSchedule(w.acme, &pb.UpdateScheduleRequest{Id: "s", Spec: spec})
			if err != nil {
				t.Fatal(err)
			}
		}

		leapTo(4, 2)
		w.wantFired("1 09:00", "2 14:00", "3 00:00", "4 00:00")
	})
}

func TestPlanScheduleKeepsItsCycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leapTo := openLeaping(t)
		d := definition("@every 2d at 03:00")
		p := onPlan(t, "acme", d)
		w.storePolicy(p)
		leapTo(1, 4)

		p.TimeZone = "America/New_York" // where 03:00 is 08:00 UTC
		w.storePolicy(p)
		leapTo(2, 0)

		p.TimeZone = "Asia/Tokyo" // where the schedule was created after 03:00
		w.storePolicy(p)
		leapTo(4, 20)
		w.wantFired("1 03:00", "2 18:00", "4 18:00")
	})
}

func TestTenantCannotEditPlanSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		p := onPlan(t, "acme", definition("@hourly"))
		p.Terms.Set(tenancy.TermSchedulesMax, 1)
		w.storePolicy(p)
		const id = "plan/s"
		_, update := w.Schedules().UpdateSchedule(w.acme,
			&pb.UpdateScheduleRequest{Id: id, Spec: cronSpec("@daily", 0)})
		_, pause := w.Schedules().PauseSchedule(w.acme, &pb.PauseScheduleRequest{Id: id})
		_, remove := w.Schedules().DeleteSchedule(w.acme, &pb.DeleteScheduleRequest{Id: id})
		for _, err := range []error{update, pause, remove} {
			wantRejection(t, "a change", err, connect.CodeFailedPrecondition,
				cellserver.ReasonWrongState, "")
		}
		wantRejection(t, "its id", w.trySchedule(w.acme, "plan/t", cronSpec("@daily", 0)),
			connect.CodeInvalidArgument, "BAD_FIELD", "id")
		// The plan uses neither the name nor the limit.
		w.newSchedule(w.acme, "s", cronSpec("@yearly", 0))
		if _, err := w.Schedules().RunSchedule(w.acme, &pb.RunScheduleRequest{Id: id}); err != nil {
			t.Error(err)
		}
	})
}

func TestPlanScheduleWaitsForAPausedOrFullTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leapTo := openLeaping(t)
		p := onPlan(t, "acme", definition("@hourly"))
		p.BacklogBytesMax = 1
		w.storePolicy(p)
		synctest.Wait()
		leapTo(1, 1)
		s := w.scheduleStatus(w.acme, "plan/s")
		if !strings.Contains(s.GetRefusal(), "backlog_bytes_max") {
			t.Errorf("in a full lane: %v", s)
		}
		p.BacklogBytesMax = 0
		w.storePolicy(p)
		time.Sleep(time.Minute)
		p.Pauses, _ = tenancy.NewPauses("", []tenancy.Pause{{Since: cell.Instant(nowNanos())}})
		w.storePolicy(p)
		leapTo(1, 4)
		w.wantFired("1 01:00")
		p.Pauses = ""
		w.storePolicy(p)
		time.Sleep(time.Minute)
		w.wantFired("1 01:00", "1 04:00")
	})
}

func TestPlanScheduleIsNotDueWhileItsOperationIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		p := onPlan(t, "acme", definition("*/2 * * * *"))
		p.Pauses, _ = tenancy.NewPauses("",
			[]tenancy.Pause{{Operation: "op", Since: cell.Instant(nowNanos())}})
		w.storePolicy(p)
		time.Sleep(5 * time.Minute)
		if due := stateOf(w.Node).NextDue(engine.DuePlanSchedule); due.Time().Before(time.Now()) {
			t.Errorf("the plan schedule has been due since %v", due.Time())
		}
		p.Pauses = ""
		w.storePolicy(p)
		time.Sleep(time.Second)
		w.wantFired("1 00:04")
	})
}

// The target of this migration has a policy from before the schedule existed.
func TestPlanScheduleSurvivesAStalePolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		d := definition("*/10 * * * *")
		d.Spec.CatchUp, d.Spec.Job.Class = pb.CatchUp_CATCH_UP_ALL, batch
		policy := onPlan(t, "acme", d)
		policy.Epoch = 1
		configure := func(w *testCell) {
			if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{policy}); err != nil {
				t.Fatal(err)
			}
		}
		configure(p.cells[0])
		time.Sleep(15 * time.Minute)
		p.epoch[at(batch)]++
		p.stage(batch)
		p.copy(batch, 0)
		time.Sleep(10 * time.Minute)
		p.switchOver(batch)
		time.Sleep(10 * time.Minute)
		configure(p.cells[1])
		time.Sleep(10 * time.Minute)
		var fired []int
		p.cells[1].View(func(v replica.View) {
			v.State.Lane(cell.Lane{Tenant: "acme", Class: cell.ClassBatch}).List(0,
				func(j *engine.Job) bool {
					fired = append(fired, fireTimeOf(&j.Spec.Content).Minute())
					return true
				})
		})
		slices.Sort(fired)
		if !slices.Equal(fired, []int{10, 20, 30, 40}) {
			t.Errorf("fired in the minutes %v", fired)
		}
	})
}

func fireTimeOf(content *engine.Content) time.Time {
	fired, _ := time.Parse(time.RFC3339,
		cellserver.LabelsTo(content.Parts().Labels)[schedule.LabelFireTime])
	return fired
}

// Tenants in four zones get exactly one job a day, although the leader changes while their
// schedules are being created and while they fire. BenchmarkPlanSchedule in e2e/cluster has the
// full size.
func TestPlanScheduleFiresOnceForEveryTenant(t *testing.T) {
	tenants := testenv.Size(60, 400)
	zones := []tenancy.TimeZone{"", "Asia/Kathmandu", "Europe/Berlin", "America/New_York"}
	synctest.Test(t, func(t *testing.T) {
		w, leapTo := openLeaping(t)
		d := definition("0 9 * * *")
		d.Spec.Spread = nil
		policies := slices.Repeat([]tenancy.TenantPolicy{onPlan(t, "", d)}, tenants)
		for i := range policies {
			policies[i].Tenant = cell.TenantID(fmt.Sprint("t", i))
			policies[i].TimeZone = zones[i%len(zones)]
		}
		for chunk := range slices.Chunk(policies, tenants/2) {
			if err := w.Configure(t.Context(), nil, chunk); err != nil {
				t.Fatal(err)
			}
		}
		w.failover()
		for i, dropped := range []bool{true, false} {
			leapTo(1+i, 9)
			time.Sleep(time.Minute)
			w.log.next(entryOutcome{dropped: dropped, err: errUnclear})
			time.Sleep(time.Minute)
			w.failover()
			time.Sleep(4 * time.Minute)
		}
		leapTo(2, 16)
		time.Sleep(time.Minute)
		var byMinute [5]int
		w.View(func(v replica.View) {
			for _, p := range policies {
				var got []string
				v.State.Tenant(p.Tenant).Lane(cell.ClassInteractive).List(0,
					func(j *engine.Job) bool {
						fired := fireTimeOf(&j.Spec.Content)
						got = append(got,
							fired.In(timezone.Find(string(p.TimeZone))).Format("2 15:04"))
						if p.TimeZone == "" {
							byMinute[min(j.Created.Time().Sub(fired)/time.Minute, 4)]++
						}
						return true
					})
				slices.Sort(got)
				if !slices.Equal(got, []string{"1 09:00", "2 09:00"}) && !t.Failed() {
					t.Errorf("%s in %q fired at %q", p.Tenant, p.TimeZone, got)
				}
			}
		})
		// A sample has too few tenants for an even spread.
		if testenv.Full() && slices.Max(byMinute[:]) > 3*slices.Min(byMinute[:]) {
			t.Errorf("jobs in each minute of the spread: %v", byMinute)
		}
	})
}

func TestDeclaredScheduleKeepsItsTimingAndPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		declare := func(operation string) (created, updated int32) {
			var calls sync.WaitGroup
			for range 32 {
				calls.Go(func() {
					spec := cronSpec("@every 1h", 0)
					spec.Job.Operation, spec.Spread = operation, durationpb.New(time.Minute)
					resp, err := w.Schedules().CreateSchedule(w.acme,
						&pb.CreateScheduleRequest{Id: "s", Spec: spec, UpdateExisting: true})
					switch {
					case err != nil:
						t.Error(err)
					case resp.GetUpdated():
						atomic.AddInt32(&updated, 1)
					case !resp.GetDuplicate():
						atomic.AddInt32(&created, 1)
					}
				})
			}
			calls.Wait()
			return created, updated
		}
		if created, updated := declare("a"); created != 1 || updated != 0 {
			t.Errorf("%d calls created it and %d updated it", created, updated)
		}
		before := w.scheduleStatus(w.acme, "s")
		time.Sleep(10 * time.Minute)
		declare("a")
		if !proto.Equal(before, w.scheduleStatus(w.acme, "s")) {
			t.Errorf("an unchanged declaration changed %v to %v",
				before, w.scheduleStatus(w.acme, "s"))
		}
		created, updated := declare("b")
		after := w.scheduleStatus(w.acme, "s")
		if created != 0 || updated != 1 || after.GetGeneration() != 2 ||
			!proto.Equal(after.GetNextTimes()[0], before.GetNextTimes()[0]) {
			t.Errorf("%d calls created it and %d updated it: %v", created, updated, after)
		}
		_, err := w.Schedules().PauseSchedule(w.acme, &pb.PauseScheduleRequest{Id: "s"})
		if err != nil {
			t.Fatal(err)
		}
		declare("c")
		if len(w.scheduleStatus(w.acme, "s").GetNextTimes()) > 0 {
			t.Error("a declaration ended the pause")
		}
	})
}
