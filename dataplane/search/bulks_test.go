package search

import (
	"net/http"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A cell before 0.18.0 ignores a retry's timeout in the binary encoding, and rejects it in JSON.
func TestAnEarlierCellRejectsARetrysTimeout(t *testing.T) {
	earlierCell := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		if r.Header.Get("Content-Type") == "application/json" {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = w.Write([]byte(`{"code": "invalid_argument", "message": "spec has no such field"}`))
		}
	})
	s := New(Config{
		API: gateway.Local{Handler: earlierCell}, Cells: func() []string { return []string{"cell-1"} },
	})

	for _, timeout := range []*durationpb.Duration{nil, durationpb.New(time.Hour)} {
		_, err := s.StartClusterBulk(t.Context(), &pb.StartClusterBulkRequest{
			Spec: &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_RETRY, ExecutionTimeout: timeout},
		})
		if (err != nil) != (timeout != nil) {
			t.Errorf("with the timeout %v: %v", timeout, err)
		}
	}
}
