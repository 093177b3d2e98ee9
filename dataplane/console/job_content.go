package console

import (
	"context"
	"strings"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// inlineBytesMax is how much of a payload or result a job's page shows. It links to the rest.
const inlineBytesMax = 4096

// jobContent is the part of a job's page whose views are recorded in the audit log.
type jobContent struct {
	Payloads []payloadView
	WholeURL string // set if a payload is cut short
	ShowURL  string // set if there is content that is not shown
	logs     bool   // the attempts may show their logs
}

// hasPayload counts the reason for a missing result too, because it may quote the result.
func hasPayload(j *pb.Job) bool {
	return content(j.GetPayload())+content(j.GetResult())+j.GetResultError() != ""
}

// hiddenContent offers a job's payload and logs, if it has any.
func hiddenContent(v *visit, j *pb.Job) (c jobContent) {
	if hasPayload(j) || hasLogs(j) {
		c.ShowURL = href("job", "tenant", v.get("tenant"), "id", j.GetId(), "logs", "1")
	}
	return c
}

// auditedContent records the view of a job's payload and logs, and returns those that were
// recorded.
func (p *page) auditedContent(
	ctx context.Context, v *visit, tenant string, j *pb.Job,
) (c jobContent) {
	if hasPayload(j) {
		if err := v.RecordView(ctx, cell.TenantID(tenant), "Payload", j.GetId()); err != nil {
			p.missing("the payload and logs", err)
			return c
		}
	}

	for _, shown := range payloadViews(j) {
		if len(shown.Text) > inlineBytesMax {
			shown.Text = strings.ToValidUTF8(shown.Text[:inlineBytesMax], "") + "…"
			c.WholeURL = href("payload", "tenant", v.get("tenant"), "id", j.GetId())
		}
		if shown.About != noPayload {
			c.Payloads = append(c.Payloads, shown)
		}
	}

	if hasLogs(j) {
		err := v.RecordView(ctx, cell.TenantID(tenant), "Logs", j.GetId())
		p.missing("the logs", err)
		c.logs = err == nil
	}
	return c
}
