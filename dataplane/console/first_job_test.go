package console

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestFirstStepsAppearOnlyIfNoJobHasRun(t *testing.T) {
	jobWith := func(attempt int32) proto.Message {
		return &pb.SearchJobsResponse{Jobs: []*pb.TenantJob{{Job: &pb.Job{Attempt: attempt}}}}
	}
	cellAged := func(age time.Duration) proto.Message {
		created := timestamppb.New(time.Now().Add(-age))
		return &pb.ListCellsResponse{Cells: []*pb.Cell{{CreateTime: created}}}
	}
	down := &pb.GetOverviewResponse{Cells: []*pb.CellOverview{{}, {Problem: "down"}}}

	for name, test := range map[string]struct {
		method string
		answer proto.Message
		want   bool
	}{
		"no job":           {"SearchJobs", &pb.SearchJobsResponse{}, true},
		"a waiting job":    {"SearchJobs", jobWith(0), true},
		"a job in backoff": {"SearchJobs", jobWith(1), false},
		"an older job":     {"CountMatches", &pb.CountMatchesResponse{Jobs: 1}, false},
		"a deleted job": {
			"GetSeries", &pb.GetSeriesResponse{Points: []*pb.SeriesPoint{{Succeeded: 1}}}, false,
		},
		"a dead cell":   {"GetOverview", down, false},
		"a new cell":    {"ListCells", cellAged(time.Hour), true},
		"an old cell":   {"ListCells", cellAged(2 * day), false},
		"no cells":      {"ListCells", nil, false},
		"no list":       {"SearchJobs", nil, false},
		"no counts":     {"CountMatches", nil, false},
		"no statistics": {"GetSeries", nil, false},
	} {
		api := &fakeAPI{}
		api.answer("GetOverview", &pb.GetOverviewResponse{Cells: []*pb.CellOverview{{}}})
		api.answer(test.method, test.answer)
		if text := textOf(t, api, ""); strings.Contains(text, "Start a worker") != test.want {
			t.Errorf("%s: want the steps to be shown: %v: %s", name, test.want, text)
		}
	}
}

func TestFirstStepsHideNoProblem(t *testing.T) {
	const summary = "The disk is full."
	health := &pb.Health{Problems: []*pb.Problem{{Summary: summary}}}
	api := &fakeAPI{}
	api.answer("GetTenantHealth", &pb.GetTenantHealthResponse{Health: health})
	api.answer("GetOverview", &pb.GetOverviewResponse{
		Cells: []*pb.CellOverview{{}}, Health: health, Verdict: &pb.Verdict{Headline: summary},
	})

	for _, as := range []Caller{api.caller("", "operate"), api.caller("acme", "read")} {
		_, body := serve(New(Config{}), request(t, as, http.MethodGet, ""))
		if !strings.Contains(body, "<h1>"+summary) || !strings.Contains(body, "Submit a job") {
			t.Errorf("tenant %q: %s", as.Tenant, body)
		}
	}
}
