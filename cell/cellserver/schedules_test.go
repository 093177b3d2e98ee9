package cellserver_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/cellserver/scheduleservice"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// firingDelay is how long after its time a test expects a firing at the latest.
const firingDelay = 20 * time.Millisecond

func cronSpec(cron string, overlap pb.Overlap) *pb.ScheduleSpec {
	return &pb.ScheduleSpec{Cron: cron, Overlap: overlap, Job: &pb.JobSpec{Operation: "op"}}
}

func (w *testCell) trySchedule(who context.Context, id string, spec *pb.ScheduleSpec) error {
	_, err := w.Schedules().CreateSchedule(who, &pb.CreateScheduleRequest{Id: id, Spec: spec})
	return err
}

func (w *testCell) newSchedule(who context.Context, id string, spec *pb.ScheduleSpec) {
	w.t.Helper()
	if err := w.trySchedule(who, id, spec); err != nil {
		w.t.Fatal(err)
	}
}

func (w *testCell) scheduleStatus(who context.Context, id string) *pb.ScheduleStatus {
	w.t.Helper()
	resp, err := w.Schedules().GetSchedule(who, &pb.GetScheduleRequest{Id: id})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetSchedule().GetStatus()
}

func TestScheduleEnumsMatchTheAPI(t *testing.T) {
	got := []any{
		pb.Overlap(schedule.OverlapSkip), pb.Overlap(schedule.OverlapQueue),
		pb.Overlap(schedule.OverlapAllow), pb.Overlap(schedule.OverlapCancel),
		pb.CatchUp(schedule.CatchUpNone), pb.CatchUp(schedule.CatchUpOne),
		pb.CatchUp(schedule.CatchUpAll),
		pb.RunKind(schedule.KindScheduled), pb.RunKind(schedule.KindManual),
		pb.RunKind(schedule.KindBackfill), pb.RunKind(schedule.KindSkipped),
		pb.RunKind(schedule.KindMissed),
	}
	const want = "[OVERLAP_SKIP OVERLAP_QUEUE OVERLAP_ALLOW " +
		"OVERLAP_CANCEL CATCH_UP_NONE CATCH_UP_ONE " +
		"CATCH_UP_ALL RUN_KIND_SCHEDULED RUN_KIND_MANUAL " +
		"RUN_KIND_BACKFILL RUN_KIND_SKIPPED RUN_KIND_MISSED]"
	if fmt.Sprint(got) != want {
		t.Error(got)
	}
}

func TestScheduleSubmitsItsJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		spec := cronSpec("@every 10s", pb.Overlap_OVERLAP_CANCEL)
		spec.Job.Payload, spec.Job.Retention = jsonPayload(`{"n":1}`), durationpb.New(2*time.Minute)
		began := time.Now()
		w.newSchedule(w.acme, "s", spec)
		time.Sleep(21 * time.Second)
		runs := w.scheduleStatus(w.acme, "s").GetRuns()
		w.wantState(w.acme, runs[1].GetJobId(), engine.Cancelled)
		j, fire := w.wantState(w.acme, runs[0].GetJobId(), engine.Ready), began.Add(20*time.Second)
		if !j.GetCreateTime().AsTime().Equal(fire) || j.GetPayload().GetJson() != `{"n":1}` ||
			j.GetLabels()[schedule.LabelFireTime] != fire.UTC().Format(time.RFC3339) {
			t.Errorf("the job for %v: %v", fire, j)
		}

		// The outcome outlives the job.
		if _, err := w.Schedules().PauseSchedule(w.acme,
			&pb.PauseScheduleRequest{Id: "s"}); err != nil {
			t.Fatal(err)
		}
		l := w.leaseOne(w.worker, "w", "op")
		w.report(w.worker, &pb.ReportRequest{
			Session: "w", Sequence: 1, Outcomes: []*pb.Outcome{succeeded(l, "1")},
		})
		time.Sleep(3 * time.Minute)
		status := w.scheduleStatus(w.acme, "s")
		if status.GetSubmitted() != 2 ||
			status.GetRuns()[0].GetState() != convert.StateTo(engine.Succeeded) {
			t.Error(status)
		}
		_, err := w.Schedules().GetSchedule(w.globex, &pb.GetScheduleRequest{Id: "s"})
		wantRejection(t, "another tenant's", err, connect.CodeNotFound, "NOT_FOUND", "")
	})
}

func TestQueuedFireTimeFollowsItsJobAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.newSchedule(w.acme, "s", cronSpec("@every 1m", pb.Overlap_OVERLAP_QUEUE))
		time.Sleep(150 * time.Second)
		before := w.scheduleStatus(w.acme, "s")
		_, err := w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{
			JobId: before.GetRuns()[0].GetJobId(),
		})
		time.Sleep(firingDelay)
		after := w.scheduleStatus(w.acme, "s")
		if before.GetSubmitted() != 1 || before.GetWaitTime() == nil || after.GetSubmitted() != 2 {
			t.Errorf("before %v, after %v: %v", before, after, err)
		}
	})
}

func TestSchedulePayloadIsEncrypted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring := ringOf(t, 1)
		w := startCell(t, func(c *cellserver.Config) { c.MasterKeys = ring })
		w.mustGiveKey(ring, "")
		spec := cronSpec("@every 1m", 0)
		spec.Job.Payload = jsonPayload(`"` + secretText + `"`)
		w.newSchedule(w.acme, "s", spec)
		time.Sleep(61 * time.Second)
		w.newSchedule(w.acme, "s", spec) // rejected unless the stored spec is identical
		got := w.leaseOne(w.worker, "w", "op").GetPayload()
		if got.GetJson() != `"`+secretText+`"` {
			t.Errorf("the worker got %v", got)
		}
		w.wantNoSecret()
	})
}

func TestScheduleRejections(t *testing.T) {
	w := startCell(t, nil)
	for field, change := range map[string]func(*pb.ScheduleSpec){
		"cron": func(s *pb.ScheduleSpec) { s.Cron = "0 0 30 2 *" },
		"at": func(s *pb.ScheduleSpec) {
			s.Cron, s.At = "", timestamppb.New(time.Unix(9, 0))
		},
		"time_zone": func(s *pb.ScheduleSpec) { s.TimeZone = "Local" },
		"overlap":   func(s *pb.ScheduleSpec) { s.Overlap = 9 },
		"catch_up":  func(s *pb.ScheduleSpec) { s.CatchUp = -1 },
		"spread":    func(s *pb.ScheduleSpec) { s.Spread = durationpb.New(25 * time.Hour) },

		"catch_up_window": func(s *pb.ScheduleSpec) {
			s.CatchUpWindow = durationpb.New(time.Second)
		},
		"job.operation":       func(s *pb.ScheduleSpec) { s.Job = nil },
		"job.idempotency_key": func(s *pb.ScheduleSpec) { s.Job.IdempotencyKey = "k" },
		"job.payload.json":    func(s *pb.ScheduleSpec) { s.Job.Payload = jsonPayload("{") },
		"job.batch_id":        func(s *pb.ScheduleSpec) { s.Job.BatchId = "b" },
		"job.parent_job_id":   func(s *pb.ScheduleSpec) { s.Job.ParentJobId = "j" },
		"job.unique_key":      func(s *pb.ScheduleSpec) { s.Job.UniqueKey = "k" },
		"job.after":           func(s *pb.ScheduleSpec) { s.Job.After = &pb.After{} },
		"job.callback":        func(s *pb.ScheduleSpec) { s.Job.Callback = &pb.Callback{} },
		"job.labels": func(s *pb.ScheduleSpec) {
			s.Job.Labels = map[string]string{schedule.LabelSchedule: "other"}
		},
	} {
		spec := cronSpec("@yearly", 0)
		change(spec)
		wantRejection(t, field, w.trySchedule(w.acme, "s", spec),
			connect.CodeInvalidArgument, "BAD_FIELD",
			"spec."+field)
	}
	w.newSchedule(w.acme, "s", cronSpec("@yearly", 0))
	w.newSchedule(w.acme, "s", cronSpec("@yearly", 0))
	other := cronSpec("@yearly", 0)
	other.Job.Class = batch
	wantRejection(t, "in the other lane", w.trySchedule(w.acme, "s", other),
		connect.CodeAlreadyExists,
		"ALREADY_EXISTS", "")
	_, err := w.Schedules().UpdateSchedule(w.acme, &pb.UpdateScheduleRequest{Id: "s", Spec: other})
	wantRejection(t, "another class", err, connect.CodeInvalidArgument, "BAD_FIELD",
		"spec.job.class")
	_, err = w.Schedules().UpdateSchedule(w.acme,
		&pb.UpdateScheduleRequest{Id: "s", Spec: cronSpec("@daily", 0), Generation: 7})
	wantRejection(t, "another generation", err, connect.CodeAborted, "CHANGED", "")
}

func TestSchedulesMaxHoldsUnderAFlood(t *testing.T) {
	w := startCell(t, nil)
	w.storePolicy(policyWith("acme", map[tenancy.Term]int64{tenancy.TermSchedulesMax: 5}))
	var calls sync.WaitGroup
	for i := range 64 {
		spec := cronSpec("@yearly", 0)
		spec.Job.Class = pb.Class(1 + i%2)
		calls.Go(func() { _ = w.trySchedule(w.acme, fmt.Sprint("s", i/2), spec) })
	}
	calls.Wait()
	var ids []string
	for req := (&pb.ListSchedulesRequest{PageSize: 2}); ; {
		page, err := w.Schedules().ListSchedules(w.acme, req)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range page.GetSchedules() {
			ids = append(ids, s.GetId())
		}
		req.PageToken = page.GetNextPageToken()
		if req.GetPageToken() == "" {
			break
		}
	}
	// A creation counts twice between its entry and its answer, so the flood may stop short.
	for i := 0; w.trySchedule(w.acme, fmt.Sprint("t", i), cronSpec("@yearly", 0)) == nil; i++ {
		ids = append(ids, fmt.Sprint("t", i))
	}
	slices.Sort(ids)
	if len(ids) != 5 || len(slices.Compact(slices.Clone(ids))) != 5 {
		t.Fatalf("created %v, want 5 with different ids", ids)
	}
	wantRejection(t, "one more", w.trySchedule(w.acme, "u", cronSpec("@yearly", 0)),
		connect.CodeResourceExhausted, "SCHEDULES_MAX", "")
	_, err := w.Schedules().DeleteSchedule(w.acme, &pb.DeleteScheduleRequest{Id: ids[0]})
	if err != nil {
		t.Fatal(err)
	}
	w.newSchedule(w.acme, "u", cronSpec("@yearly", 0))
}

func TestRunAndBackfillAreSafeToRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.newSchedule(w.acme, "s", cronSpec("@daily", pb.Overlap_OVERLAP_ALLOW))
		run := &pb.RunScheduleRequest{Id: "s", RequestId: "r"}
		w.log.next(entryOutcome{dropped: true, err: errUnclear})
		_, lost := w.Schedules().RunSchedule(w.acme, run)
		wantRejection(t, "a lost response", lost, connect.CodeUnavailable, "OUTCOME_UNKNOWN", "")
		for range 2 {
			_, badRun := w.Schedules().RunSchedule(w.acme, run)
			_, badBackfill := w.Schedules().BackfillSchedule(w.acme, &pb.BackfillScheduleRequest{
				Id: "s", RequestId: "b", Again: true,
				StartTime: timestamppb.New(time.Now().Add(-50 * time.Hour)),
			})
			if badRun != nil || badBackfill != nil {
				t.Fatal(badRun, badBackfill)
			}
			time.Sleep(time.Second)
		}
		if status := w.scheduleStatus(w.acme, "s"); status.GetSubmitted() != 1+3 {
			t.Error(status)
		}
	})
}

func TestRejectedSchedulesHoldUpNoOtherTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", Quotas: "jobs=1,per=month"})
		w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		for i := range 2 * 4 * scheduleservice.FiringLanesMax {
			w.newSchedule(w.acme, fmt.Sprint("s", i),
				cronSpec("* * * * *", pb.Overlap_OVERLAP_ALLOW))
		}
		spec := cronSpec("", 0)
		spec.At = timestamppb.New(time.Now().Add(61 * time.Second))
		w.newSchedule(w.globex, "s", spec)
		time.Sleep(61*time.Second + 2*firingDelay)
		if status := w.scheduleStatus(w.globex, "s"); status.GetSubmitted() != 1 {
			t.Errorf("the other tenant's: %v", status)
		}
		status := w.scheduleStatus(w.acme, "s0")
		if !strings.Contains(status.GetRefusal(), "quota") {
			t.Errorf("the refused one: %v", status)
		}
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme"})
		time.Sleep(30 * time.Second)
		if status := w.scheduleStatus(w.acme, "s0"); status.GetSubmitted() != 1 ||
			status.GetRefusal() != "" {
			t.Errorf("without the quota: %v", status)
		}
	})
}

func TestSpreadAvoidsExistingSchedules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for i := range scheduleservice.LoadScanStep + 1 {
			w.newSchedule(w.globex, fmt.Sprint("s", i), cronSpec("* * * * *", 0))
		}
		load, err := w.ScheduleService.CountLoad(t.Context())
		if err != nil || slices.Max(load[:]) != scheduleservice.LoadScanStep+1 {
			t.Fatalf("counted %d, %v", slices.Max(load[:]), err)
		}
		spec := cronSpec("* * * * *", 0)
		spec.Spread = durationpb.New(20 * time.Second)
		w.newSchedule(w.acme, "s", spec)
		offset := w.scheduleStatus(w.acme, "s").GetOffset().AsDuration()
		time.Sleep(time.Minute + offset - time.Millisecond)
		before := w.scheduleStatus(w.acme, "s").GetSubmitted()
		time.Sleep(2 * firingDelay)
		after := w.scheduleStatus(w.acme, "s").GetSubmitted()
		if offset < time.Second || before != 0 || after != 1 {
			t.Errorf("offset %v: %d jobs before it, %d after", offset, before, after)
		}
	})
}

// The log's time stays ahead when a clock that was wrong is corrected. Schedules follow the clock.
func TestSchedulesFollowAClockThatIsSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skew atomic.Int64
		w := startCell(t, func(c *cellserver.Config) {
			c.Wall = func() time.Time { return time.Now().Add(time.Duration(skew.Load())) }
		})
		w.newSchedule(w.acme, "s", cronSpec("@every 10s", pb.Overlap_OVERLAP_ALLOW))
		skew.Store(int64(time.Hour))
		time.Sleep(2 * time.Second)
		skew.Store(0)
		_, badPause := w.Schedules().PauseSchedule(w.acme, &pb.PauseScheduleRequest{Id: "s"})
		_, badResume := w.Schedules().ResumeSchedule(w.acme, &pb.ResumeScheduleRequest{Id: "s"})
		time.Sleep(20 * time.Second)
		if status := w.scheduleStatus(w.acme, "s"); status.GetSubmitted() != 1+2 {
			t.Error(status, badPause, badResume)
		}
	})
}
