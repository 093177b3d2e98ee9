package cellserver_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const costBatch = 500

// handlerCell is a cell behind its Connect handlers, without network or disk.
type handlerCell struct {
	*largeCell
	mux *http.ServeMux
	log *fakeLog
}

func newHandlerCell(tb testing.TB) *handlerCell {
	tb.Helper()
	d := &handlerCell{largeCell: newLargeCell(tb), mux: http.NewServeMux()}
	d.tenant("acme")
	d.flush()
	d.mux.Handle(fairleadv1connect.NewJobServiceHandler(d.s.Jobs()))
	d.mux.Handle(fairleadv1connect.NewWorkerServiceHandler(d.s.Workers()))
	d.log = newFakeLog(d.s.Apply)
	d.log.index = d.index
	if err := d.s.Lead(d.log); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		d.s.Close()
		d.log.close()
	})
	return d
}

// call makes a call in the binary encoding. A benchmark's timer runs for the server's part only.
func (d *handlerCell) call(ctx context.Context, procedure string, req, resp proto.Message) {
	d.t.Helper()
	body, err := proto.Marshal(req)
	if err != nil {
		d.t.Fatal(err)
	}
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, procedure, bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/proto")
	w := httptest.NewRecorder()
	b, timed := d.t.(*testing.B)
	if timed {
		b.StartTimer()
	}
	d.mux.ServeHTTP(w, r)
	if timed {
		b.StopTimer()
	}
	if err := proto.Unmarshal(w.Body.Bytes(), resp); err != nil || w.Code != http.StatusOK {
		d.t.Fatal(w.Body, err)
	}
	d.log.mu.Lock()
	defer d.log.mu.Unlock()
	d.log.entries = nil
}

// submit submits a batch of jobs with 200 bytes of payload.
func (d *handlerCell) submit(keyed bool, changes ...func(*fairleadv1.JobSpec)) {
	var req fairleadv1.SubmitBatchRequest
	payload := jsonPayload(`"` + strings.Repeat("x", 198) + `"`)
	for range costBatch {
		job := &fairleadv1.JobSpec{Operation: "report.render", Payload: payload, RetryKey: keyed}
		d.ids++
		if keyed {
			job.IdempotencyKey = fmt.Sprintf("%032d", d.ids)
		}
		for _, change := range changes {
			change(job)
		}
		req.Jobs = append(req.Jobs, job)
	}
	d.call(as(d.t.Context(), application("acme")), fairleadv1connect.JobServiceSubmitBatchProcedure,
		&req, &fairleadv1.SubmitBatchResponse{})
}

// drain leases a batch of jobs and reports their success.
func (d *handlerCell) drain() {
	ctx := as(d.t.Context(), platformWorker())
	poll := &fairleadv1.LeaseRequest{
		Session: "worker-1", Operations: []string{"report.render"}, Slots: 50,
	}
	for left := costBatch; left > 0; {
		var got fairleadv1.LeaseResponse
		d.call(ctx, fairleadv1connect.WorkerServiceLeaseProcedure, poll, &got)
		report := &fairleadv1.ReportRequest{Session: poll.GetSession()}
		for _, l := range got.GetLeases() {
			report.Outcomes = append(report.Outcomes, succeeded(l, "1"))
			left--
		}
		d.call(ctx, fairleadv1connect.WorkerServiceReportProcedure, report,
			&fairleadv1.ReportResponse{})
	}
}

// BenchmarkJob measures the server's cost of one job with an idempotency key, submitted in a batch:
// for the submission alone and for its whole life. Run it with -benchtime 100000x.
func BenchmarkJob(b *testing.B) {
	for _, name := range []string{"submission", "life"} {
		b.Run(name, func(b *testing.B) {
			b.StopTimer()
			b.ReportAllocs()
			d := newHandlerCell(b)
			for n := 0; n < b.N; n += costBatch {
				d.submit(true)
				if name == "life" {
					d.drain()
				}
			}
		})
	}
}
