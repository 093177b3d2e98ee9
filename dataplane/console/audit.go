package console

import (
	"context"
	"fmt"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// pageRows is how many rows a long table shows before it links to the next page.
const pageRows = 50

type auditView struct {
	Records []*pb.AuditRecord
	Next    string
}

func auditPage(ctx context.Context, v *visit) (*page, error) {
	list, err := api(v, rpc.NewAuditServiceClient).ListAudit(ctx,
		&pb.ListAuditRequest{PageSize: pageRows, PageToken: v.get("page"), IncludeRetained: true})
	if err != nil {
		return nil, err
	}

	records := list.GetRecords()
	p := &page{
		template: "audit", Title: "Audit log", Command: "fairlead audit list",
		Live: v.get("page") == "", Data: auditView{records, v.with("page", list.GetNextPageToken())},
	}
	p.Mark = "No records"
	p.Lead = "The audit log records every change by an operator and every time an operator reads " +
		"a tenant's jobs."

	if len(records) > 0 {
		newest := records[0]
		p.Mark = fmt.Sprintf("Records %d to %d of %d",
			records[len(records)-1].GetSequence(), newest.GetSequence(), list.GetLastSequence())
	}
	return p, nil
}
