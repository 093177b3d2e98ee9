package forward

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/route"
	"github.com/fairlead/fairlead/placement/fleet"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// The Python and TypeScript SDKs escape the header, which changes a name with a colon.
func TestCellNameMayBeEscaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 1}, nil)
		defer tc.close()
		r := tc.request(t.Context(), "platform", rpc.WorkerServiceLeaseProcedure)
		r.Header.Set(wire.HeaderCell, "%61")
		if got := tc.do(r); got.status != http.StatusOK {
			t.Errorf("got %d %s, want the cell's response", got.status, got.message)
		}
	})
}

// A worker may have a job of a new cell from another gateway.
func TestWorkerIsToldOfMissingCellOnlyByCurrentRoutes(t *testing.T) {
	for name, c := range map[string]struct {
		connected, created bool
		want               int
	}{
		"routes arrive":    {true, true, http.StatusOK},
		"no control plane": {false, false, http.StatusServiceUnavailable},
		"deleted":          {true, false, http.StatusNotFound},
	} {
		for _, procedure := range []string{
			rpc.WorkerServiceReportProcedure, rpc.WorkerServiceLeaseProcedure,
		} {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				tc := newTestCluster(t, map[cell.ID]int{"a": 1}, func(cfg *Config) {
					cfg.Heard = func() time.Time { return began }
					if c.connected {
						cfg.Heard = time.Now
					}
				})
				defer tc.close()
				if c.created {
					cells := []route.Cell{{Name: "b", Phase: route.PhaseOpen, Replicas: tc.add("b", 1)}}
					time.AfterFunc(routesLagMax/2, func() { tc.update(route.Update{Index: 2, Cells: cells}) })
				}

				r := tc.request(t.Context(), "platform", procedure)
				r.Header.Set(wire.HeaderCell, "b")
				if got := tc.do(r); got.status != c.want {
					t.Errorf("%s, %s: got %d %s, want %d", name, procedure, got.status, got.message, c.want)
				}
			})
		}
	}
}

func TestSharedLeaseIsValidated(t *testing.T) {
	caller := cell.Caller{
		Permissions: []cell.Permission{cell.PermissionWork}, Operations: []cell.Operation{"allowed"},
	}
	for field, spoil := range map[string]func(*pb.LeaseRequest){
		"session":       func(r *pb.LeaseRequest) { r.Session = "" },
		"sequence":      func(r *pb.LeaseRequest) { r.Sequence = 0 },
		"slots":         func(r *pb.LeaseRequest) { r.Slots = -1 },
		"group":         func(r *pb.LeaseRequest) { r.Group = 65 },
		"operations":    func(r *pb.LeaseRequest) { r.Operations = nil },
		"operations[1]": func(r *pb.LeaseRequest) { r.Operations = []string{"allowed", "other"} },
		"classes[0]":    func(r *pb.LeaseRequest) { r.Classes = []pb.Class{9} },
		"labels":        func(r *pb.LeaseRequest) { r.Labels = make([]string, fleet.WorkerLabelsMax+1) },
		"held[0].cell":  func(r *pb.LeaseRequest) { r.Held = []*pb.LeaseRef{{}} },
	} {
		req := &pb.LeaseRequest{Session: "s", Sequence: 1, Operations: []string{"allowed"}}
		spoil(req)
		_, err := parseSharedPoll(req, caller)
		if got, ok := errors.AsType[*cell.FieldError](err); !ok || got.Field != field {
			t.Errorf("got %v, want an error about %s", err, field)
		}
	}
}
