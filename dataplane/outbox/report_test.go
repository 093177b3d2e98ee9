package outbox

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// downReporter records reports and fails them.
type downReporter []*fairleadv1.ReportOutboxRequest

func (r *downReporter) ReportOutbox(
	ctx context.Context, req *fairleadv1.ReportOutboxRequest,
) (*fairleadv1.ReportOutboxResponse, error) {
	if ctx.Err() == nil {
		*r = append(*r, req)
	}
	return nil, errors.New("the control plane is down")
}

func TestReportsContinueAfterErrorsAndAnnounceAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*reportEvery)
		defer cancel()
		var got downReporter
		Report(ctx, &got, strings.Repeat("t", 200), func() Status {
			return Status{Readable: true, Counted: true, Pending: 3, OldestPending: time.Hour}
		})
		if len(got) != 3 || got[1].GetOldestPending().AsDuration() != time.Hour ||
			got[1].GetUnreadable() ||
			len(got[1].GetName()) != reportNameMax || !got[2].GetStopping() {
			t.Error(got)
		}
	})
}
