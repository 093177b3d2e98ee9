package gateway

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// busyShare returns the part of the time in which a heavy tenant has a request in the cell. A light
// tenant submits 50 jobs a second, of which every fifth takes slow and the others a millisecond.
func busyShare(t *testing.T, callers int, decoded int64, slow time.Duration) (share float64) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var running, submitted atomic.Int64
		pacer := newTwoCorePacer()
		serve := func(_ http.ResponseWriter, r *http.Request) {
			MarkPrepared(r.Context())
			switch caller, _ := CallerFrom(r.Context()); {
			case caller.Tenant == "busy":
				running.Add(1)
				time.Sleep(5 * time.Millisecond)
				running.Add(-1)
			case submitted.Add(1)%5 == 0:
				time.Sleep(slow)
			default:
				time.Sleep(time.Millisecond)
			}
		}
		p := &pacedServer{handler: pacer.Handler(http.HandlerFunc(serve))}

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		p.flood(ctx, &wg, "busy", callers, decoded)
		wg.Go(func() {
			for ctx.Err() == nil {
				p.send(ctx, "quiet", fairleadv1connect.JobServiceSubmitProcedure, 200)
				time.Sleep(20 * time.Millisecond)
			}
		})

		var busy, all float64
		for ; ctx.Err() == nil; all++ {
			time.Sleep(997 * time.Microsecond) // out of step with the requests
			busy += float64(min(1, running.Load()))
		}
		wg.Wait()
		time.Sleep(pacePauseMax) // until the last pause is over
		share = busy / all
	})
	return share
}

// The light tenant meets its budget on average in every case, so only the pause for uploads
// can apply.
func TestUploadsLeaveGapsHoweverManyAreInFlight(t *testing.T) {
	const uploadBytes, batchBytes = 320 << 10, 100 << 10
	const inTime, late = LightLatencyDefault, LightLatencyDefault + time.Millisecond

	for _, callers := range testenv.Size([]int{1, 8}, []int{1, 2, 8, 64}) {
		t.Run(fmt.Sprint(callers, " in flight"), func(t *testing.T) {
			if got := busyShare(t, callers, uploadBytes, late); got < 0.6 || got > 0.7 {
				t.Errorf("uploads beside late submissions: busy %.2f of the time, want 2/3", got)
			}
			if got := busyShare(t, callers, uploadBytes, inTime); got < 0.99 {
				t.Errorf("uploads beside timely submissions: busy %.2f of the time, want 1", got)
			}
			if got := busyShare(t, callers, batchBytes, late); got < 0.99 {
				t.Errorf("smaller requests: busy %.2f of the time, want 1", got)
			}
		})
	}
}
