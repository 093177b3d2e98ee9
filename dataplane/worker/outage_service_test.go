package worker

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// fakeService is an HTTP service that can be stopped, and whose jobs take a minute.
type fakeService struct {
	up            atomic.Bool
	tries, probes atomic.Int32
	rounds        atomic.Int32 // the tries of one instant count as one
	lastTry       atomic.Int64
}

func (f *fakeService) reachable(context.Context) bool {
	f.probes.Add(1)
	return f.up.Load()
}

func (f *fakeService) run(ctx context.Context, _ *Task) (client.Payload, error) {
	f.tries.Add(1)
	if now := time.Now().UnixNano(); f.lastTry.Swap(now) != now {
		f.rounds.Add(1)
	}

	if !f.up.Load() {
		return client.Payload{}, unableToReach(f, errors.New("connection refused"))
	}
	return client.Payload{}, client.Pause(ctx, time.Minute)
}

func TestWorkerResumesSoonAfterItsService(t *testing.T) {
	t.Run("one operation", func(t *testing.T) { testResumes(t, "op") })
	t.Run("an idle second operation", func(t *testing.T) { testResumes(t, "op", "idle") })
}

func testResumes(t *testing.T, entries ...string) {
	t.Helper()
	for down := 500 * time.Millisecond; down < 10*time.Minute; down += down/2 + time.Second {
		synctest.Test(t, func(t *testing.T) {
			c, service := newFakeCell(), &fakeService{}
			c.add(20, nil)
			cfg := Config{Slots: 4, Prefetch: -1, Logger: slog.New(slog.DiscardHandler)}
			r := startOffering(t, offering{c}, cfg, service.run, entries...)

			// Each try costs a job a lease, so those must stay rare. A worker that offers another
			// operation asks for all of its slots, and the order of goroutines decides how many of
			// those jobs start before the first fails.
			time.Sleep(down)
			n := service.tries.Load()
			if len(entries) > 1 {
				n = service.rounds.Load()
			}
			if most := 10 + int32(down/unableDelayMax); n > most {
				t.Errorf("jobs were tried %d times in %v, want at most %d", n, down, most)
			}

			service.up.Store(true)
			time.Sleep(2 * time.Second)
			if n := r.worker.Stats().Running; n != 4 {
				t.Errorf("%d jobs run two seconds after an outage of %v, want 4", n, down)
			}

			probes := service.probes.Load()
			time.Sleep(time.Minute)
			if n := service.probes.Load() - probes; n > 0 {
				t.Errorf("the service got %d probes after the outage", n)
			}
			mustStop(t, r)
		})
	}
}

func TestProbeConnectsButSendsNoRequest(t *testing.T) {
	handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the service got a request")
	})
	plain, untrusted := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer untrusted.Close()
	stopped := httptest.NewServer(handler)
	stopped.Close()

	for _, tt := range []struct {
		cfg  HTTPConfig
		want bool
	}{
		{localEndpoint(plain.URL), true},
		{localEndpoint(stopped.URL), false},
		{localEndpoint(untrusted.URL), false},
	} {
		p, err := newPoster(tt.cfg)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.reachable(t.Context()); got != tt.want {
			t.Errorf("%s is reachable: %v, want %v", tt.cfg.URL, got, tt.want)
		}
	}
}
