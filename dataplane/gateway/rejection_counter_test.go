package gateway

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// A status call carries the rejection counts of the gateway and of the cell's endpoint. Counts in a
// client's own header are ignored.
func TestRejectionsReachTheStatus(t *testing.T) {
	outer, inner := NewRefusals("gateway"), NewRefusals("cell")
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost,
		fairleadv1connect.StatusServiceGetStatusProcedure, http.NoBody)
	outer.record(r, rejectKey(badKey))
	outer.record(r, rejectKey(badKey))
	inner.record(r, rejectRate("größe", 5, 6, 1))
	forged := http.Header{}
	outer.attach(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		setRefusedHeader(r.Context(), forged)
	}), false).ServeHTTP(httptest.NewRecorder(), r)
	r.Header = forged

	got := map[string]int64{}
	see := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		for _, x := range RefusedFrom(r.Context()) {
			got[x.GetBy()+" "+x.GetReason()] = x.GetCount()
		}
	})
	outer.attach(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		inside := httptest.NewRequestWithContext(t.Context(), http.MethodPost,
			fairleadv1connect.StatusServiceGetStatusProcedure, http.NoBody)
		inside.Header = ForwardHeader(r)
		inner.attach(see, true).ServeHTTP(w, inside)
	}), false).ServeHTTP(httptest.NewRecorder(), r)
	if len(got) != 2 || got["gateway UNAUTHENTICATED"] != 2 || got["cell REQUEST_RATE"] != 1 {
		t.Errorf("the status call got %v", got)
	}
}

// The CLI learns from a rejection that there are several cells, and must not then report it.
func TestProbeForSeveralCellsIsNotCounted(t *testing.T) {
	for _, c := range []struct {
		procedure, field string
		want             int
	}{
		{fairleadv1connect.StatusServiceGetStatusProcedure, wire.HeaderCell, 0},
		{fairleadv1connect.HistoryServiceGetCostReportProcedure, wire.HeaderCell, 0},
		{fairleadv1connect.StatusServiceGetStatusProcedure, "lanes_max", 1},
		{fairleadv1connect.WorkerServiceLeaseProcedure, wire.HeaderCell, 1},
	} {
		refusals := NewRefusals("gateway")
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, c.procedure, http.NoBody)
		refusals.record(r, BadField(c.field, "is missing"))

		if got := len(refusals.rows()); got != c.want {
			t.Errorf("%s without %s: got %d rejections, want %d", c.procedure, c.field, got, c.want)
		}
	}
}
