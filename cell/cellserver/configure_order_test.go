package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver/laneservice"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func TestDelayedConfigureDoesNotUndoAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		for _, step := range []struct {
			name           string
			wait           time.Duration
			term, sequence uint64
			pause, applied bool
		}{
			{"first", 0, 2, 5, true, true},
			{"delayed", 0, 2, 4, false, false},
			{"from a deposed leader", 0, 1, 9, false, false},
			{"repeated", 0, 2, 5, true, true},
			{"from the next leader", 0, 3, 1, false, true},
			{"from a rebuilt control plane", laneservice.ConfigureOrderMemory, 1, 1, false, true},
		} {
			time.Sleep(step.wait)
			tenant := &pb.TenantPromise{Tenant: "acme", Weight: int64(cell.WeightDefault), Epoch: 1}
			if step.pause {
				tenant.Pauses = []*pb.TenantPause{{PauseTime: wire.Time(w.Now())}}
			}
			_, err := w.Tenancy().Configure(t.Context(), &pb.ConfigureRequest{
				Tenants: []*pb.TenantPromise{tenant}, Term: step.term, Sequence: step.sequence,
			})
			var paused bool
			w.View(func(v replica.View) {
				_, paused = v.State.Tenant("acme").Policy.Pauses.Whole()
			})
			if (err == nil) != step.applied || (paused == step.pause) != step.applied {
				t.Errorf("call %s: error %v, paused %t", step.name, err, paused)
			}
		}
	})
}
