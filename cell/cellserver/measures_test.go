package cellserver_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/sched"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func (w *testCell) tenantMeasures(who context.Context) *pb.GetTenantMeasuresResponse {
	w.t.Helper()
	synctest.Wait()
	m, err := w.Measures().GetTenantMeasures(who, &pb.GetTenantMeasuresRequest{})
	if err != nil {
		w.t.Fatal(err)
	}
	return m
}

// A waiting job already counts as late. Only an operator sees which tenant delays it.
func TestStarvedTenantBreachesItsSLO(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Leader.Measure.Period = 10 * time.Second })
		w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		first := w.leaseOne(w.worker, "w", "op")
		w.report(w.worker, &pb.ReportRequest{
			Session: "w", Outcomes: []*pb.Outcome{succeeded(first, "1")},
		})
		w.submit(w.globex, &pb.JobSpec{Operation: "op"})
		w.leaseOne(w.worker, "w", "op")
		w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		time.Sleep(4 * time.Second)
		if o := w.tenantMeasures(w.acme).GetLanes()[0].GetObjective(); o.GetNow().GetLate() != 0 {
			t.Errorf("before its objective has passed: %v", o)
		}
		time.Sleep(7 * time.Second)
		own := w.tenantMeasures(w.acme)
		l := own.GetLanes()[0]
		if !l.GetObjective().GetNow().GetBroken() || len(l.GetMissed()) != 1 ||
			l.GetMissed()[0].GetCause() != "neighbour" || strings.Contains(own.String(), "globex") {
			t.Errorf("the tenant sees %v", own)
		}
		for p, want := range map[cell.Permission]int{
			cell.PermissionRead: 0, cell.PermissionOperate: 4,
		} {
			who := as(t.Context(), cell.Caller{
				Tenant: "acme", Named: true, Permissions: []cell.Permission{p},
			})
			if m := w.tenantMeasures(who); strings.Count(m.String(), "globex") != want {
				t.Errorf("an API key with %v sees %v", p, m)
			}
		}
		s := w.tenantMeasures(w.globex).GetLanes()[0].GetShare()
		if math.Abs(s.GetDelivered()-11) > 0.01 {
			t.Errorf("a job that has run for 11 s counts as %v", s)
		}
		req := &pb.ListObjectivesRequest{PageSize: 1}
		for _, want := range []string{"acme", "globex"} {
			page, err := w.Measures().ListObjectives(t.Context(), req)
			if err != nil || page.GetObjectives()[0].GetTenant() != want ||
				page.GetTotalSize() != 2 {
				t.Fatalf("the page of %s: %v, %v", want, page, err)
			}
			req.PageToken = page.GetNextPageToken()
		}
	})
}

func TestJobsThatNeverStartAreMeasured(t *testing.T) {
	for _, policy := range []sched.Policy{sched.PolicyFairlead, sched.PolicyFIFO} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(c *cellserver.Config) { c.Leader.Sched.Policy = policy })
			cancelled := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
			_, err := w.Jobs().SubmitBatch(w.acme, &pb.SubmitBatchRequest{Jobs: []*pb.JobSpec{
				{Operation: "op"},
				{Operation: "op", DeadlineAfter: durationpb.New(time.Second)},
				{Operation: "op", DeadlineAfter: durationpb.New(8 * time.Second)},
				{Operation: "op", Delay: durationpb.New(9 * time.Second)},
				{Operation: "op", Cost: -1},
			}})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			_, err = w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{JobId: cancelled})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			l := w.tenantMeasures(w.acme).GetLanes()[0]
			o, op := l.GetObjective(), l.GetOperations()[0]
			if o.GetNow().GetLate() != 3 || o.GetReady() != 2 || o.GetOverdue() != 1 ||
				op.GetOutcomes()["expired"] != 2 || op.GetRefused()[rejection.ReasonBadField] != 1 {
				t.Errorf("%v: %v, %v", policy, o, op)
			}
		})
	}
}

func TestNewLeaderStatesItsGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		w.Follow()
		if _, ok := w.Summary(); ok {
			t.Error("a follower has a summary")
		}
		time.Sleep(20 * time.Second)
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		m := w.tenantMeasures(w.acme)
		c, now := m.GetCoverage(), m.GetLanes()[0].GetObjective().GetNow()
		if c.GetLeaderGap().GetSeconds() != 20 || c.GetUnknown().GetSeconds() != 299 ||
			!now.GetBroken() || now.GetCondition() != "recovery" {
			t.Errorf("%v, %v", c, now)
		}
	})
}

func TestMeasuresReject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Leader.Measure.Off = true })
		w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		w.leaseOne(w.worker, "w", "op")
		h, ctx, odd := w.Measures(), t.Context(), durationpb.New(1)
		_, err := h.GetTenantMeasures(w.acme, &pb.GetTenantMeasuresRequest{})
		wantRejection(t, "off", err, connect.CodeFailedPrecondition, "MEASURES_OFF", "")
		for field, err := range map[string]error{
			"window":    second(h.GetCellMeasures(ctx, &pb.GetCellMeasuresRequest{Window: odd})),
			"page_size": second(h.ListObjectives(ctx, &pb.ListObjectivesRequest{PageSize: 501})),
			"page_token": second(h.ListObjectives(ctx, &pb.ListObjectivesRequest{
				PageToken: "abcd",
			})),
			"class": second(h.ListObjectives(ctx, &pb.ListObjectivesRequest{Class: 7})),
		} {
			wantRejection(t, field, err, connect.CodeInvalidArgument,
				rejection.ReasonBadField, field)
		}
	})
}

// A job that waits is counted by the cell that serves its lane, and by no other.
func TestMeasuresFollowAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		from, to := p.cells[0], p.cells[1]
		from.submit(from.acme, job(batch, "k"))
		p.stage(batch)
		p.track(batch)
		p.copy(batch, 0)
		check := func(here, away *testCell) *pb.Attainment {
			time.Sleep(2 * time.Minute)
			a := here.tenantMeasures(here.acme).GetLanes()[1]
			b := away.tenantMeasures(away.acme).GetLanes()[1]
			if a.GetObjective().GetOverdue() != 1 || b.GetObjective().GetReady() != 0 ||
				!b.GetElsewhere() {
				t.Errorf("its cell has %v, the other %v", a, b)
			}
			return a.GetObjective().GetNow()
		}
		if now := check(from, to); now.GetCondition() != "migration" {
			t.Errorf("while it is copied: %v", now)
		}
		p.switchOver(batch)
		check(to, from)
		c := to.tenantMeasures(to.acme).GetCoverage()
		if c.GetUnknown().AsDuration() != 3*time.Minute {
			t.Errorf("two minutes after the move: %v", c)
		}
	})
}
