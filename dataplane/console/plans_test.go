package console

import (
	"net/http"
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Jobs that are cancelled after their target are late, but never start.
func TestLateJobsAreNoFractionOfTheStarts(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	api.answer("ListPlanMeasures", &pb.ListPlanMeasuresResponse{
		Plans: []*pb.PlanMeasures{{Plan: "pro", Late: 2743, Started: 975}},
	})

	_, body := serve(c, request(t, api.caller("", "operate"), http.MethodGet, "plans"))
	if !strings.Contains(body, "2,743") || strings.Contains(body, "of 975") {
		t.Error(body)
	}
}
