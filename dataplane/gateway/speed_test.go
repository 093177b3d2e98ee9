package gateway

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// BenchmarkDecoder measures the decoder's overhead, and the cost of rejecting a flood.
func BenchmarkDecoder(b *testing.B) {
	batch := jobs(500)
	for _, j := range batch.GetJobs() {
		j.IdempotencyKey, j.Payload = "0123456789abcdef", &fairleadv1.Payload{
			Body: &fairleadv1.Payload_Json{Json: strings.Repeat("1", 100)},
		}
	}
	for _, tt := range []struct {
		name    string
		message []byte
		packed  bool
	}{
		{
			"a job", marshal(b, wireForm{},
				&fairleadv1.SubmitBatchRequest{Jobs: batch.GetJobs()[:1]}), false,
		},
		{"500 jobs", marshal(b, wireForm{}, batch), false},
		{"500 jobs packed", pack(marshal(b, wireForm{}, batch)), true},
		{"flood", pack(bytes.Repeat([]byte{0x0a, 0}, 2_000_000)), true},
	} {
		b.Run(tt.name, func(b *testing.B) {
			g, err := New(DefaultConfig(), fakeDirectory{"a": tenantKey(cell.PermissionSubmit)})
			if err != nil {
				b.Fatal(err)
			}
			g.cfg.Rates.rate, g.cfg.Rates.burst = RequestRateMax, RequestRateMax
			h := g.Handler(newDecoder(b).Handler(http.HandlerFunc(func(
				_ http.ResponseWriter, r *http.Request,
			) {
				_, _ = io.Copy(io.Discard, r.Body)
			})))
			b.ReportAllocs()
			for b.Loop() {
				r := httptest.NewRequestWithContext(b.Context(), http.MethodPost,
					fairleadv1connect.JobServiceSubmitBatchProcedure, bytes.NewReader(tt.message))
				r.Header.Set("Content-Type", "application/proto")
				r.Header.Set("Authorization", "Bearer a")
				if tt.packed {
					r.Header.Set("Content-Encoding", "gzip")
				}
				h.ServeHTTP(httptest.NewRecorder(), r)
			}
		})
	}
	b.Run("decoding 500 jobs alone", func(b *testing.B) {
		data := marshal(b, wireForm{}, batch)
		b.ReportAllocs()
		for b.Loop() {
			if err := proto.Unmarshal(data, &fairleadv1.SubmitBatchRequest{}); err != nil {
				b.Fatal(err)
			}
		}
	})
}
