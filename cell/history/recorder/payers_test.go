package recorder

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/proto/costline"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// named returns a report's lines as "name: direct+reserved of total", in slot seconds.
func (a *testArchive) named(
	req *pb.GetCostReportRequest, present costline.Tenants, reuses costing.Reuses,
) (all []string) {
	a.t.Helper()
	req.SlotHourMicros = 3600
	q, errQuery := costline.Parse(midnight.Add(day), req)
	usage, err := a.Usage(a.t.Context(), always, nil, false, reuses)
	if err != nil || errQuery != nil {
		a.t.Fatal(err, errQuery)
	}

	var priced []costing.Line
	for _, pool := range usage.Pools {
		priced = append(priced, pool.Report(q.Price).Lines...)
	}
	lines, _ := costline.Merge(q.Lines(priced, present))
	for _, l := range lines {
		all = append(all, fmt.Sprintf("%s: %d+%d of %d", strings.TrimSpace(l.Tenant+" "+l.Plan),
			l.DirectMicros, l.ReservedMicros, l.TotalMicros))
	}
	slices.Sort(all)
	return all
}

func onPlan(plan tenancy.PlanID, slots cell.Rate, predecessor cell.Epoch) engine.Fact {
	return &engine.PolicyFact{Policy: tenancy.TenantPolicy{
		Tenant: "acme", Weight: cell.WeightDefault, Plan: plan, Reservation: [2]cell.Rate{0, slots * 1e6},
		Epoch: predecessor + 1, PredecessorEpoch: predecessor,
	}}
}

func TestEarlierCostKeepsItsPlan(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		a, long := newTestArchive(t), w.job("acme")
		w.work("acme", 1, 10*second)
		w.apply(0, onPlan("pro", 4, 0), long, grant(long))
		w.apply(20*second, onPlan("free", 0, 0))
		w.work("acme", 1, 10*second)

		present := costline.Tenants{"acme": {Plan: "free"}}
		check := func() {
			t.Helper()
			w.must(a.pull(0, w.offers()))
			equal(t, "by plan", a.named(&pb.GetCostReportRequest{ByPlan: true}, present, nil),
				[]string{"(none): 10+0 of 74", "free: 10+0 of 74", "pro: 30+30 of 252"})
			equal(t, "by tenant", a.named(&pb.GetCostReportRequest{}, present, nil),
				[]string{"acme free: 50+30 of 400"})
		}
		check()
		w.apply(0, outcome(long, 1, engine.OutcomeSuccess, 30*second))
		check()
	})
}

func TestReusedIDIsANewPayer(t *testing.T) {
	run(t, func(t *testing.T, w *recordedCell) {
		a, running := newTestArchive(t), w.job("acme")
		w.apply(0, running, grant(running))
		w.apply(30*second, &engine.EraseFact{Tenant: "acme", Epoch: 17})
		w.apply(0, &engine.WipeFact{
			Lane: cell.Lane{Tenant: "acme", Class: cell.ClassBatch}, Move: engine.Erasure(), Max: 100,
		})
		own := w.job("acme")
		w.apply(0, onPlan("free", 0, 17), own, grant(own))
		w.apply(10*second, &engine.CancelFact{ID: own.ID, Tenant: "acme", Charged: 10e6})
		w.must(a.pull(0, w.offers()))

		present := costline.Tenants{"acme": {Plan: "free", Generation: 17}}
		equal(t, "by usage", a.named(&pb.GetCostReportRequest{}, present, nil),
			[]string{"acme (deleted generation 0): 30+0 of 300", "acme free: 10+0 of 100"})
		equally := &pb.GetCostReportRequest{Rule: pb.CostRule_COST_RULE_EQUAL}
		equal(t, "equally", a.named(equally, present, nil),
			[]string{"acme (deleted generation 0): 30+0 of 210", "acme free: 10+0 of 190"})
		equal(t, "both deleted", a.named(&pb.GetCostReportRequest{}, nil, nil),
			[]string{"acme (deleted generation 0): 30+0 of 300", "acme: 10+0 of 100"})
	})
}

func TestRecordsWithoutAGenerationAreDividedByTime(t *testing.T) {
	a, offers := newTestArchive(t), Offers{}
	for hour := range 3 {
		offer(offers, "cell-a", true, minutes(60*hour, 60*hour+60, "acme", "globex"))
	}
	equal(t, "pull", a.pull(0, offers), nil)

	present := costline.Tenants{"acme": {Plan: "free", Generation: 17}, "globex": {Plan: "pro"}}
	reuses := costing.Reuses{"acme": {Generation: 17, Since: midnight.Add(90 * time.Minute)}}
	equal(t, "by tenant", a.named(&pb.GetCostReportRequest{}, present, reuses), []string{
		"acme (deleted generation 0): 120+0 of 3600", "acme free: 60+0 of 1800",
		"globex pro: 180+0 of 5400",
	})
	equal(t, "by plan", a.named(&pb.GetCostReportRequest{ByPlan: true}, present, reuses),
		[]string{"(none): 120+0 of 3600", "free: 60+0 of 1800", "pro: 180+0 of 5400"})
}

// Release 0.18 writes a packed part without details, and reads one only up to the end of its gob.
func TestPackedDetailsAreOptional(t *testing.T) {
	whole := crowdedHour(3 * rowsPerPart)
	for i, u := range whole.Hour.Lanes {
		u.Payer.Plan, u.Payer.Generation = tenancy.PlanID(fmt.Sprint("plan-", i%3)), cell.Epoch(i%2)
		u.Running, u.Moved = costing.SlotTime(i%5), costing.SlotTime(i%7-3)
	}
	byTenant := func(s sums) map[cell.TenantID]costing.Usage {
		rows := map[cell.TenantID]costing.Usage{}
		for _, u := range s.Hour.Lanes {
			rows[u.Payer.Tenant] = *u
		}
		return rows
	}

	packed, _ := whole.pack()
	for _, decode := range []func([]byte) (sums, error){decodeSums, decodeUsage} {
		s, err := decode(packed)
		equal(t, "rows", []any{byTenant(s), err}, []any{byTenant(*whole), nil})
	}

	released, _ := whole.encodeParts(func(part *sums) ([]byte, error) {
		b, _ := packPart(part)
		size, n := binary.Uvarint(b[1:])
		rest := bytes.NewReader(b[1+n+int(size):])
		err := gob.NewDecoder(rest).Decode(&sums{})
		return b[:len(b)-rest.Len()], err
	})
	for _, u := range whole.Hour.Lanes {
		u.Payer, u.Running, u.Moved = costing.Payer{Tenant: u.Payer.Tenant}, 0, 0
	}
	s, err := decodeSums(released)
	equal(t, "rows without details", []any{byTenant(s), err}, []any{byTenant(*whole), nil})
}
