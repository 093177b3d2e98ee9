package summary

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestSeriesAddsUpCellsAndMarksGaps(t *testing.T) {
	now := time.Date(2030, 12, 15, 2, 47, 30, 0, time.UTC)
	point := func(ago int, seconds float64) *pb.SeriesPoint {
		return &pb.SeriesPoint{
			StartTime: timestamppb.New(now.Truncate(time.Minute).Add(time.Duration(-ago) * time.Minute)),
			Seconds:   seconds, Succeeded: 30, Failed: 10, Backlog: 5,
		}
	}
	cells := []*pb.GetCellSeriesResponse{
		{Points: []*pb.SeriesPoint{point(60, 60), point(1, 60), point(0, 30), point(-1, 1)}},
		{Points: []*pb.SeriesPoint{point(0, 15)}},
	}
	points := Series(now, time.Hour, time.Minute, []string{"a", "b"}, cells).Points
	if last := points[59]; len(points) != 60 || last.Throughput != 3 || last.FailureRate != 0.25 ||
		last.Backlog != 10 || last.Partial || !points[58].Partial || points[0].Seconds != 0 {
		t.Errorf("%v", points)
	}
	cells[1] = nil
	if s := Series(now, time.Hour, time.Minute, []string{"a", "b"}, cells); !s.Points[59].Partial ||
		!slices.Equal(s.MissingCells, []string{"b"}) {
		t.Errorf("%v", s)
	}
}

func TestPlansMergeTheWaitsOfCells(t *testing.T) {
	free := func(jobs int64, wait time.Duration) *pb.PlanMeasures {
		return &pb.PlanMeasures{
			Plan: "free", Started: jobs, Succeeded: jobs, Waits: map[int64]int64{int64(wait): jobs},
		}
	}
	sum := Plans([]string{"a", "b", "c"}, []*pb.GetCellPlansResponse{
		{Plans: []*pb.PlanMeasures{{Plan: "pro", Succeeded: 300, Cost: 1}, free(96, time.Second)}},
		{Plans: []*pb.PlanMeasures{free(4, time.Minute)}},
		nil,
	})
	p := sum.Plans[0]
	if p.WaitP95.AsDuration() != time.Second || p.WaitP99.AsDuration() != time.Minute ||
		p.CompletedShare != 0.25 || sum.Plans[1].CostShare != 1 || sum.Plans[1].WaitP50 != nil ||
		!slices.Equal(sum.MissingCells, []string{"c"}) {
		t.Errorf("%v", sum)
	}
}
