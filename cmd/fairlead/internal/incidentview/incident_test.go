package incidentview

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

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

func TestAForecastDoesNotUndercutAMeasuredWait(t *testing.T) {
	x := &pb.Incident{Parties: []*pb.Party{
		{Role: pb.PartyRole_PARTY_ROLE_CAUSE, WaitLongest: durationpb.New(time.Hour)},
		{Role: pb.PartyRole_PARTY_ROLE_HARMED, WaitLongest: durationpb.New(34 * time.Second)},
	}}
	for _, c := range []struct {
		wait            time.Duration
		forecast, shown bool
	}{{9 * time.Second, true, false}, {time.Minute, true, true}, {9 * time.Second, false, true}} {
		r := &report{
			GetIncidentResponse: &pb.GetIncidentResponse{Forecast: c.forecast, Incident: x},
		}
		got := r.outcome(&pb.Remedy{WaitLongest: durationpb.New(c.wait)})
		if strings.Contains(got, "longest wait") != c.shown {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
