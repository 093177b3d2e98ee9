package summary

import (
	"math"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestSlotsAddUpCellsWithDifferentSteps(t *testing.T) {
	cellWith := func(step, from, to int64, wait, target time.Duration) *pb.GetCellSeriesResponse {
		s := &pb.SlotSeries{Step: &durationpb.Duration{Seconds: step}}
		for at := from; at < to; at += step {
			s.Points = append(s.Points, &pb.SlotPoint{
				StartTime: &timestamppb.Timestamp{Seconds: at}, Slots: 8, Used: 3,
				Tenants: map[string]float64{"acme": 2},
				Batch:   &pb.WorstWait{Wait: durationpb.New(wait), Target: durationpb.New(target)},
			})
		}
		return &pb.GetCellSeriesResponse{Slots: s}
	}
	// The second cell has a new leader, and has not sampled the last step yet.
	points := Slots([]*pb.GetCellSeriesResponse{
		cellWith(5, 1000, 1020, 9*time.Second, time.Minute),
		cellWith(1, 1007, 1014, 2*time.Second, time.Second),
	}).Points
	if len(points) != 3 || !points[0].Partial || points[0].Slots != 8 {
		t.Fatal(points)
	}
	for _, p := range points[1:] {
		off := math.Abs(p.Slots-16) + math.Abs(p.Used-6) + math.Abs(p.Tenants["acme"]-4)
		if p.Partial || off > 1e-9 || p.Batch.Wait.Seconds != 2 {
			t.Error(p)
		}
	}
}

func TestSlotsCountAHandoverOnce(t *testing.T) {
	cellWith := func(slots []float64) *pb.GetCellSeriesResponse {
		s := &pb.SlotSeries{Step: durationpb.New(time.Second)}
		for i, n := range slots {
			s.Points = append(s.Points, &pb.SlotPoint{
				StartTime: &timestamppb.Timestamp{Seconds: 1000 + int64(i)}, Slots: n, Used: n,
				Tenants: map[string]float64{"acme": n},
			})
		}
		return &pb.GetCellSeriesResponse{Slots: s}
	}

	for name, c := range map[string]struct{ first, second, want []float64 }{
		"the workers change cells": {
			[]float64{16, 16, 16, 16, 0, 0}, []float64{0, 0, 16, 16, 16, 16}, []float64{16, 16, 16, 16, 16, 16},
		},
		"the workers change cells one after another": {
			[]float64{16, 16, 16, 16, 8, 2, 0, 0, 0},
			[]float64{0, 0, 0, 2, 10, 16, 16, 16, 16},
			slices.Repeat([]float64{16}, 9),
		},
		"the fleet grows during a handover": {
			[]float64{16, 16, 16, 16, 0, 0, 0},
			[]float64{0, 0, 0, 16, 24, 24, 24},
			[]float64{16, 16, 16, 24, 24, 24, 24},
		},
		"workers come and go": {
			[]float64{8, 8, 16, 8, 8, 8}, []float64{8, 8, 8, 8, 8, 8}, []float64{16, 16, 24, 16, 16, 16},
		},
	} {
		var got []float64
		for _, p := range Slots([]*pb.GetCellSeriesResponse{cellWith(c.first), cellWith(c.second)}).Points {
			got = append(got, p.Slots)
			if p.Used != p.Slots || p.Tenants["acme"] != p.Slots {
				t.Errorf("%s: %v", name, p)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
