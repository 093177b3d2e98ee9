package worker

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// silentCell answers no Lease until it is opened, like an address at which packets are dropped.
type silentCell struct {
	*fakeCell

	opened chan struct{}
}

func (c silentCell) Lease(ctx context.Context, req *pb.LeaseRequest) (*pb.LeaseResponse, error) {
	select {
	case <-c.opened:
		return c.fakeCell.Lease(ctx, req)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestReadyOnlyAfterAServerHasAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := silentCell{newFakeCell(), make(chan struct{})}
		r := start(t, server, Config{Slots: 1}, noop)
		defer mustStop(t, r)
		readiness := func() int {
			synctest.Wait()
			response := httptest.NewRecorder()
			r.worker.session.serveReady(response, nil)
			return response.Code
		}

		if got := readiness(); got != http.StatusServiceUnavailable {
			t.Errorf("before any response, the probe returns %d", got)
		}

		close(server.opened)
		time.Sleep(r.worker.cfg.PollWait)
		if got := readiness(); got != http.StatusOK {
			t.Errorf("after a response, the probe returns %d", got)
		}
	})
}

func TestReadinessDoesNotWaitForALongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{
			Slots: 1, HealthListen: ":7710", PollWait: PollWaitDefault, Logger: slog.Default(),
		}
		s := newSession(cfg, newFakeCell(), nil)

		for i, want := range []time.Duration{0, PollWaitDefault} {
			began := time.Now()
			p := &leaseCall{visit: s.ledger.visit, req: s.leaseRequestLocked(nil)}
			_, err := s.lease(t.Context(), &caller{session: s}, p)
			if took := time.Since(began); err != nil || took != want {
				t.Errorf("call %d took %v, want %v: %v", i+1, took, want, err)
			}
		}
	})
}
