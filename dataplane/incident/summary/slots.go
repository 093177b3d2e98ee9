package summary

import (
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/measure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// sampleLagMax is how far a cell's last sample may be behind the others' before the series
// continues without it.
const sampleLagMax = 30 * time.Second

// Slots adds up the cells' slot use in the longest of their steps. A cell that did not respond is
// nil.
func Slots(cells []*pb.GetCellSeriesResponse) *pb.SlotSeries {
	step := time.Second
	for _, c := range cells {
		step = max(step, c.GetSlots().GetStep().AsDuration())
	}

	sums, reported := map[int64]*pb.SlotPoint{}, map[int64]int{}
	parts := make([]cellSlots, len(cells))
	for i, c := range cells {
		parts[i] = cellSlots{}
		byStep := map[int64][]*pb.SlotPoint{}
		for _, p := range c.GetSlots().GetPoints() {
			start := p.GetStartTime().AsTime().Truncate(step).Unix()
			byStep[start] = append(byStep[start], p)
		}
		for start, points := range byStep {
			if sums[start] == nil {
				sums[start] = &pb.SlotPoint{
					StartTime: timestamppb.New(time.Unix(start, 0)), Tenants: map[string]float64{},
				}
			}
			reported[start]++
			for _, p := range points {
				addSlots(sums[start], p, 1/float64(len(points)))
				parts[i][start] += p.Slots / float64(len(points))
			}
		}
	}
	trimHandovers(sums, parts, step)

	series, end := &pb.SlotSeries{Step: durationpb.New(step)}, commonEnd(cells)
	for _, start := range slices.Sorted(maps.Keys(sums)) {
		if start <= end {
			sums[start].Partial = reported[start] < len(cells)
			series.Points = append(series.Points, sums[start])
		}
	}
	series.Points = series.Points[max(0, len(series.Points)-measure.TimelineSteps):]
	return series
}

// commonEnd returns the last second that all cells have sampled. Cells sample at different times,
// so later steps would show a drop that did not happen.
func commonEnd(cells []*pb.GetCellSeriesResponse) int64 {
	earliest, latest := int64(math.MaxInt64), int64(0)
	for _, c := range cells {
		if points := c.GetSlots().GetPoints(); len(points) > 0 {
			last := points[len(points)-1].GetStartTime().GetSeconds()
			earliest, latest = min(earliest, last), max(latest, last)
		}
	}
	return max(earliest, latest-int64(sampleLagMax.Seconds()))
}

func addSlots(sum, p *pb.SlotPoint, weight float64) {
	sum.Slots += weight * p.Slots
	sum.SlotsConnected += weight * p.SlotsConnected
	sum.Used += weight * p.Used
	sum.Held += weight * p.Held
	for tenant, slots := range p.Tenants {
		sum.Tenants[tenant] += weight * slots
	}
	if p.FloodWait.AsDuration() > sum.FloodWait.AsDuration() {
		sum.FloodWait = p.FloodWait
	}
	sum.Interactive, sum.Batch = worse(sum.Interactive, p.Interactive), worse(sum.Batch, p.Batch)
}

func worse(a, b *pb.WorstWait) *pb.WorstWait {
	of := func(w *pb.WorstWait) measure.WorstWait {
		return measure.WorstWait{Wait: w.GetWait().AsDuration(), Target: w.GetTarget().AsDuration()}
	}
	if of(b).Worse(of(a)) {
		return b
	}
	return a
}
