package recorder

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/copies"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/proto/costline"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// However the same usage is divided among hours, cells and groups, a report has the same totals.
func TestReportsAddUp(t *testing.T) {
	// At this price a microsecond costs a millionth, so no pool's total is rounded.
	const price = int64(costing.SlotHour)

	a := newTestArchive(t)
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		usage := a.usage(scatterUsage(r))

		for _, req := range []*pb.GetCostReportRequest{{}, {ByOrganization: true}, {ByPlan: true}} {
			req.SlotHourMicros, req.Rule = price, pb.CostRule(1+r.Int32N(3))
			lines, total := billOf(t, usage, req)

			for name, c := range billAmounts {
				var sum int64
				for _, l := range lines {
					sum += c.of(l)
				}
				if want := c.perPiece * usagePieces; sum != want || c.of(total) != want {
					t.Fatalf("seed %d, %v: %s is %d in the lines and %d in the total, want %d",
						seed, req, name, sum, c.of(total), want)
				}
			}

			for _, l := range lines {
				parts := l.DirectMicros + l.RetriedMicros + l.ReservedMicros + l.SharedMicros
				byRule := []int64{l.TotalByUsageMicros, l.TotalByReservationMicros, l.TotalByEqualMicros}
				if parts != l.TotalMicros || parts != byRule[req.Rule-1] {
					t.Fatalf("seed %d, %v: the parts add up to %d in %v", seed, req, parts, l)
				}
			}
		}
	}
}

// The usage consists of equal pieces, whose amounts do not divide evenly.
const (
	usagePieces = 20

	pieceDirect, pieceRetried, pieceCapacity = 1009, 101, 5003
	pieceJobs, pieceOnTime                   = 3, 2
)

var billAmounts = map[string]struct {
	of       func(*pb.CostLine) int64
	perPiece int64
}{
	"direct":         {(*pb.CostLine).GetDirectMicros, pieceDirect},
	"retried":        {(*pb.CostLine).GetRetriedMicros, pieceRetried},
	"total":          {(*pb.CostLine).GetTotalMicros, pieceCapacity},
	"by usage":       {(*pb.CostLine).GetTotalByUsageMicros, pieceCapacity},
	"by reservation": {(*pb.CostLine).GetTotalByReservationMicros, pieceCapacity},
	"by equal":       {(*pb.CostLine).GetTotalByEqualMicros, pieceCapacity},
	"jobs":           {(*pb.CostLine).GetJobs, pieceJobs},
	"on time":        {(*pb.CostLine).GetOnTimeJobs, pieceOnTime},
}

// scatterUsage gives each piece a payer, a cell and an hour. Its idle time may go elsewhere.
func scatterUsage(r *rand.Rand) Offers {
	cells := []cell.ID{"cell-a", "cell-b", "cell-c"}[:1+r.IntN(3)]
	records := make([]*sums, len(cells)*(1+r.IntN(4)))
	for i := range records {
		hour := i / len(cells)
		records[i] = minutes(60*hour, 60*(hour+1))
		records[i].Hour.Capacity = 0
	}

	const used = pieceDirect + pieceRetried
	for range usagePieces {
		h := &records[r.IntN(len(records))].Hour
		h.Lanes = append(h.Lanes, &costing.Usage{
			Payer: costing.Payer{
				Tenant:       []cell.TenantID{"acme", "globex", "hooli", "initech"}[r.IntN(4)],
				Organization: []cell.OrganizationID{"", "umbrella", "wayne"}[r.IntN(3)],
				Plan:         []tenancy.PlanID{"", "free", "pro"}[r.IntN(3)],
				Generation:   cell.Epoch(17 * r.IntN(2)),
			},
			Class: cell.ClassBatch, Reservation: costing.SlotTime(r.IntN(3) * r.IntN(pieceCapacity)),
			Direct: pieceDirect, Retried: pieceRetried, Jobs: pieceJobs, OnTime: pieceOnTime,
		})
		h.Capacity += used
		records[r.IntN(len(records))].Hour.Capacity += pieceCapacity - used
	}

	offers := Offers{}
	for i, s := range records {
		offer(offers, cells[i%len(cells)], r.IntN(2) == 0, s)
	}
	return offers
}

// billOf prices and groups the usage as the control plane does.
func billOf(
	t *testing.T, usage copies.Usage, req *pb.GetCostReportRequest,
) (lines []*pb.CostLine, total *pb.CostLine) {
	t.Helper()
	q, err := costline.Parse(midnight.Add(24*time.Hour), req)
	if err != nil {
		t.Fatal(err)
	}

	var priced []costing.Line
	for _, pool := range usage.Pools {
		priced = append(priced, pool.Report(q.Price).Lines...)
	}
	return costline.Merge(q.Lines(priced, costline.Tenants{
		"acme": {Plan: "pro", Generation: 17}, "globex": {Plan: "pro"}, "hooli": {Plan: "free"},
	}))
}
