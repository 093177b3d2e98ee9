package console

import (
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

	const want = "sms.send operation more slots 9 (0.5) 2 (?) -"
	if text := textOf(t, api, ""); !strings.Contains(text, want) {
		t.Errorf("want %q in: %s", want, text)
	}
}

func TestPagesOfferOnlyWhatTheDiagnosisAdvises(t *testing.T) {
	for reason, advised := range map[string]bool{
		"too_few_workers": true, "slow_operation": false, "operation_hangs": false,
		"unexplained": false, "faulty_worker": false,
	} {
		api := &fakeAPI{}
		api.answer("GetOverview", &pb.GetOverviewResponse{
			Cells:     []*pb.CellOverview{{Cell: "a"}},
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
		if strings.Contains(text, "and needs more") != advised || strings.Contains(text, "243") {
			t.Errorf("%s: %s", reason, text)
		}
	}
}
