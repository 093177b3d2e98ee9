package console

import (
	"net/http"
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestTheOverviewShowsWhatChanged(t *testing.T) {
	api := &fakeAPI{}
	api.answer("GetOverview", &pb.GetOverviewResponse{Changes: &pb.Changes{Rows: []*pb.Change{{
		Kind: "operation", Name: "sms.send", Changed: []string{"slots"},
		Now:   &pb.ChangeFigures{Slots: new(9.0), Arrivals: new(2.0)},
		Usual: &pb.ChangeFigures{Slots: new(0.5)},
	}}}})

	const want = "sms.send operation more slots 9 (0.5) 2 -"
	if text := textOf(t, api, ""); !strings.Contains(text, want) {
		t.Errorf("want %q in: %s", want, text)
	}
}

func TestChangesAreUnfoldedOnlyForAProblem(t *testing.T) {
	changes := &pb.Changes{Rows: []*pb.Change{{Kind: "workers", Name: "4 of 4", State: "slower"}}}
	unhealthy := &pb.Health{Problems: []*pb.Problem{{}}}
	for name, test := range map[string]struct {
		overview *pb.GetOverviewResponse
		want     bool
	}{
		"healthy":         {&pb.GetOverviewResponse{}, false},
		"contained flood": {&pb.GetOverviewResponse{Floods: []*pb.Party{{Tenant: "hooli"}}}, false},
		"incident":        {&pb.GetOverviewResponse{Incidents: []*pb.Incident{{}}}, true},
		"problem":         {&pb.GetOverviewResponse{Health: unhealthy}, true},
	} {
		api := &fakeAPI{}
		test.overview.Changes = changes
		api.answer("GetOverview", test.overview)

		_, body := serve(New(Config{}), request(t, api.caller("", "operate"), http.MethodGet, ""))
		if got := strings.Contains(body, `id="changes" open`); got != test.want {
			t.Errorf("%s: unfolded: got %v, want %v", name, got, test.want)
		}
		if !strings.Contains(body, "4 of 4 workers: slower.") {
			t.Errorf("%s: the change without figures is missing: %s", name, body)
		}
	}
}

func TestPagesOfferOnlyWhatTheDiagnosisAdvises(t *testing.T) {
	for reason, advised := range map[string]bool{
		"too_few_workers": true, "operation_hangs": false, "unexplained": false,
	} {
		api := &fakeAPI{}
		api.answer("GetOverview", &pb.GetOverviewResponse{
			Cells:     []*pb.CellOverview{{Cell: "a", Waiting: 1}},
			Incidents: []*pb.Incident{{Cell: "a", Delay: &pb.DelayAccount{Reason: reason}}},
		})
		api.answer("GetStatus", &pb.GetStatusResponse{Workers: []*pb.WorkerStatus{{Slots: 12}}})
		api.answer("GetCellMeasures", &pb.GetCellMeasuresResponse{Classes: []*pb.ClassMeasures{
			{SlotsWanted: 243, Overdue: 1, TenantsBroken: map[string]int64{"too_few_workers": 1}},
		}})

		for _, page := range []string{"", "tenants", "workers"} {
			if text := textOf(t, api, page); strings.Contains(text, "Compare mitigations") != advised {
				t.Errorf("%s on the page %q: %s", reason, page, text)
			}
		}

		// Only the simulated mitigations say how many slots to add.
		text := textOf(t, api, "workers")
		if strings.Contains(text, "needs more slots") != advised || strings.Contains(text, "243") {
			t.Errorf("%s: %s", reason, text)
		}
	}
}
