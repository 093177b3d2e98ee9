package incidentview

import (
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestAForecastDoesNotDenyTheJobsThatAreAlreadyLate(t *testing.T) {
	r := &report{GetIncidentResponse: &pb.GetIncidentResponse{Forecast: true}}
	for late, want := range map[int64]string{
		0: "Only the jobs that are already overdue are late",
		3: "3 more late jobs expected",
	} {
		got := r.outcome(&pb.Remedy{LateJobs: late, Spells: []*pb.LateSpell{{}}})
		if !strings.HasPrefix(got, want) {
			t.Errorf("the outcome is %q, want %q", got, want)
		}
	}
}
