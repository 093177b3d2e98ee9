package gateway

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// rejectionIn returns the rejection in a Connect response, or nil.
func rejectionIn(t *testing.T, body []byte) *fairleadv1.Rejection {
	t.Helper()
	var said struct {
		Details []struct{ Type, Value string }
	}
	if err := json.Unmarshal(body, &said); err != nil {
		t.Fatalf("%v in %q", err, body)
	}
	for _, d := range said.Details {
		r := &fairleadv1.Rejection{}
		if d.Type != string(r.ProtoReflect().Descriptor().FullName()) {
			continue
		}
		data, err := base64.RawStdEncoding.DecodeString(d.Value)
		if err := errors.Join(err, proto.Unmarshal(data, r)); err != nil {
			t.Fatal(err)
		}
		return r
	}
	return nil
}

// Every rejection has a reason, which is how clients distinguish it from a proxy's error.
func TestRejectionsAreTyped(t *testing.T) {
	g := open(t, fakeDirectory{"s": tenantKey(cell.PermissionSubmit)}, nil)
	s := serveJobs(t, g, func(
		_ context.Context, r *fairleadv1.SubmitRequest,
	) (*fairleadv1.SubmitResponse, error) {
		switch r.GetJob().GetOperation() {
		case "ok":
			return &fairleadv1.SubmitResponse{JobId: "job_1"}, nil
		case "typed":
			return nil, rejection.New(connect.CodeAlreadyExists, &fairleadv1.Rejection{
				Reason: "KEY_TAKEN", ExistingJobId: "job_7",
			})
		case "panic":
			panic("x")
		default:
			return nil, errors.New("no code")
		}
	})
	const asJSON = "application/json"
	for name, tt := range map[string]struct{ contentType, body, code, reason, message string }{
		"accepted": {asJSON, `{"job": {"operation": "ok"}}`, "", "", ""},
		"typed": {
			asJSON, `{"job": {"operation": "typed"}}`, "already_exists", "KEY_TAKEN", "",
		},
		"no JSON": {asJSON, `{"job"`, "invalid_argument", "BAD_REQUEST", ""},
		"unknown field": {
			asJSON, `{"job": {"opration": "x"}}`, "invalid_argument", "BAD_REQUEST", "opration",
		},
		"wrong type":  {asJSON, `{"job": {"cost": {}}}`, "invalid_argument", "BAD_REQUEST", "cost"},
		"nothing":     {asJSON, ``, "invalid_argument", "BAD_REQUEST", "empty"},
		"no protobuf": {"application/proto", "\xff\xff", "invalid_argument", "BAD_REQUEST", ""},
		"a failure":   {asJSON, `{}`, "unknown", rejection.ReasonOutcomeUnknown, "no code"},
		"a handler's end": {
			asJSON, `{"job": {"operation": "panic"}}`, "internal", rejection.ReasonOutcomeUnknown,
			"log",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
				s.URL+fairleadv1connect.JobServiceSubmitProcedure, strings.NewReader(tt.body))
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Content-Type", tt.contentType)
			r.Header.Set("Authorization", "Bearer s")
			resp, err := s.Client().Do(r)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			if err := errors.Join(err, resp.Body.Close()); err != nil {
				t.Fatal(err)
			}
			if tt.code == "" {
				if resp.StatusCode != http.StatusOK || !strings.Contains(string(body), "job_1") {
					t.Errorf("%d %s", resp.StatusCode, body)
				}
				return
			}
			got := rejectionIn(t, body)
			if got.GetReason() != tt.reason || got.GetCode() != tt.code ||
				!strings.Contains(got.GetMessage(), tt.message) || resp.StatusCode < 400 {
				t.Errorf("%d %s: %v", resp.StatusCode, body, got)
			}
		})
	}
}
