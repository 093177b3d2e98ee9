package controlserver

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestListAuditIncludesRetainedRecords(t *testing.T) {
	testenv.NeedFull(t, "it fills the audit log")
	const changes = 5
	r := start(t)
	for i := range changes {
		req := &pb.CreateOrganizationRequest{
			Id: fmt.Sprint("o", i), TenantPrefix: fmt.Sprint("o", i, "-"),
		}
		if _, err := r.groups.CreateOrganization(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	routine := command.RecordAccess{
		Tenant: "acme", Calls: []command.Calls{{Method: "GetJob", Count: 1}}, Time: 1,
	}
	for range state.AuditMax {
		if _, err := r.proposeAs(t.Context(), actorControl, routine); err != nil {
			t.Fatal(err)
		}
	}
	for include, want := range map[bool]int{false: 0, true: changes} {
		req, got := &pb.ListAuditRequest{PageSize: 500, IncludeRetained: include}, 0
		for more := true; more; more = req.GetPageToken() != "" {
			resp, err := r.Audit().ListAudit(t.Context(), req)
			if err != nil {
				t.Fatal(err)
			}
			for _, record := range resp.GetRecords() {
				if record.GetAction() == "create-organization" &&
					len(record.GetPreviousHash()) > 0 {
					got++
				}
				if record.GetSequence() == resp.GetFirstSequence() {
					req.PageSize = 2
				}
			}
			req.PageToken = resp.GetNextPageToken()
		}
		if got != want {
			t.Errorf("include_retained=%v lists %d changes, want %d", include, got, want)
		}
	}
}
