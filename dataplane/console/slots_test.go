package console

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// sharedCells returns two cells that share 16 slots.
func sharedCells() *pb.GetOverviewResponse {
	return &pb.GetOverviewResponse{Cells: []*pb.CellOverview{
		{Cell: "a", Slots: 11, UsedBatch: 9, SlotsConnected: 16, Workers: 2, WorkersShared: 2, Waiting: 1},
		{Cell: "b", Slots: 5, UsedBatch: 3, SlotsConnected: 16, Workers: 2, WorkersShared: 2},
	}, Workers: &pb.WorkerSummary{Connected: 2, Slots: 16, Used: 12}}
}

func TestPagesHaveOneTotalOfSlots(t *testing.T) {
	o, api := sharedCells(), &fakeAPI{}
	o.Incidents = []*pb.Incident{{Cell: "a", Slots: 13, Cause: "too_few_workers"}}
	api.answer("GetOverview", o)
	api.answer("SearchJobs", &pb.SearchJobsResponse{Jobs: []*pb.TenantJob{{Job: &pb.Job{Attempt: 1}}}})
	api.answer("GetStatus", &pb.GetStatusResponse{Workers: []*pb.WorkerStatus{{Slots: 16, Shared: true}}})
	api.answer("GetCellMeasures", &pb.GetCellMeasuresResponse{
		Slots: 13, Classes: []*pb.ClassMeasures{{SlotsWanted: 40}},
	})

	text := textOf(t, api, "") + textOf(t, api, "workers")
	for part, want := range map[string]bool{
		"12 of 16": true, "9 of 16 (shared)": true, "a needs more slots": true,
		"13 slots": false, "b needs": false,
	} {
		if strings.Contains(text, part) != want {
			t.Errorf("want %q: %t, in %s", part, want, text)
		}
	}
}

func TestTheChartIsFittedOnlyWhereTheWorkersWereTheSame(t *testing.T) {
	series := &pb.SlotSeries{Points: []*pb.SlotPoint{
		{SlotsConnected: 48, Slots: 24, Used: 20},
		{SlotsConnected: 32, Slots: 14, Used: 10},
		{SlotsConnected: 32, Slots: 18, Used: 20, Held: 1, Tenants: map[string]float64{"acme": 10}},
	}}
	fitToFleet(series, sharedCells())

	larger, low, high := series.Points[0], series.Points[1], series.Points[2]
	if larger.Slots != 24 || larger.Used != 20 || low.Slots != 16 || low.Used != 10 ||
		high.Slots != 16 || high.Used+high.Held != 16 || high.Tenants["acme"] != 8 {
		t.Error(series)
	}
}

func TestAForecastHasNoTimeOfDay(t *testing.T) {
	at := func(seconds int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: seconds} }
	api := &fakeAPI{}
	api.answer("GetIncident", &pb.GetIncidentResponse{
		Forecast: true, TrialFrom: at(0), TrialTo: at(240), Remedies: []*pb.Remedy{
			{Helps: true, KeptTime: at(40), Spells: []*pb.LateSpell{{}}},
			{Kind: "nothing", WaitLongest: durationpb.New(time.Hour)},
		},
	})

	text := textOf(t, api, "incident")
	if !strings.Contains(text, "after about 40 s") || !strings.Contains(text, "still late after about 4 min") {
		t.Error(text)
	}
}
