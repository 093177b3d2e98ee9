//go:build !race

package gateway

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This is TestMeasureCoversDecoding for JSON. It is excluded under the race detector, which adds
// allocations.
func TestMeasureCoversJSON(t *testing.T) {
	batch := requests(t)["fairlead.v1.JobService.SubmitBatch"]
	report := requests(t)["fairlead.v1.WorkerService.Report"]
	repeats := testenv.Size(2000, 20_000)
	many := func(s string) string { return strings.Repeat(s+",", repeats) + s }
	for name, tt := range map[string]struct {
		shape *shape
		body  string
		into  proto.Message
	}{
		"empty jobs": {batch, `{"jobs":[` + many(`{}`) + `]}`, &fairleadv1.SubmitBatchRequest{}},
		"one label each": {
			batch, `{"jobs":[` + many(`{"labels":{"":""}}`) + `]}`,
			&fairleadv1.SubmitBatchRequest{},
		},
		"payloads": {
			batch, `{"jobs":[` + many(`{"payload":{"json":1}}`) + `]}`,
			&fairleadv1.SubmitBatchRequest{},
		},
		"white space": {
			batch, `{"jobs":[{"payload":{"json":[` + strings.Repeat("\n", 1<<20) + `]}}]}`,
			&fairleadv1.SubmitBatchRequest{},
		},
		"quotes": {
			batch, `{"jobs":[{"payload":{"json":[` + many(`""`) + `]}}]}`,
			&fairleadv1.SubmitBatchRequest{},
		},
		"outcomes": {
			report, `{"outcomes":[` + many(`{"success":{"result":{"json":""}}}`) + `]}`,
			&fairleadv1.ReportRequest{},
		},
		"durations": {
			batch, `{"jobs":[` + many(`{"delay":"1s","deadline":"2026-01-01T00:00:00Z"}`) + `]}`,
			&fairleadv1.SubmitBatchRequest{},
		},
	} {
		cost, err := measureAll([]byte(tt.body), tt.shape, true)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		var bad error
		// the conversion's copy
		got := allocated(func() {
			bad = jsonCodec{}.Unmarshal([]byte(tt.body), tt.into)
		}) - int64(len(tt.body))
		if bad != nil || got > cost+64<<10 {
			t.Errorf("%s: %d bytes allocated %d and were measured as %d; error %v",
				name, len(tt.body), got, cost, bad)
		}
	}
}
