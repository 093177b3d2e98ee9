package worker

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func (s *session) hasProbes() bool {
	return s.cfg.HealthListen != "" && s.cfg.HealthListen != "off"
}

// serveHealth serves the probes of [Config.HealthListen] until stop is called.
func (s *session) serveHealth(ctx context.Context) (stop func(), err error) {
	if !s.hasProbes() {
		return func() {}, nil
	}

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", s.cfg.HealthListen)
	if err != nil {
		return nil, cell.Invalidf("health_listen", "give a free address, such as :7710",
			"cannot be used (%v)", err)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /-/health", s.serveLive)
	mux.HandleFunc("GET /-/ready", s.serveReady)
	server := &http.Server{
		Handler: mux, ReadHeaderTimeout: callTimeout, IdleTimeout: callTimeout,
		MaxHeaderValueCount: math.MaxInt, // only their size limits headers, as in the gateway
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // it ends with ErrServerClosed
	return func() {
		_ = server.Close() // only probes are cut off
		serving.Wait()
	}, nil
}

// livenessProblem returns why the worker cannot start jobs, or "". An unreachable server or HTTP
// service is not a reason, because a restart would not help.
func (s *session) livenessProblem(now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &s.ledger
	stuck := l.stuckSlots()
	if stuck >= s.cfg.Slots || 2*len(l.stuck) >= s.cfg.Slots {
		return fmt.Sprintf("%d of %d slots have handlers that do not stop", stuck, s.cfg.Slots)
	}

	for operation := range s.handlers {
		if o := l.outages[operation]; l.running > 0 || !o.backsOff(now) || o.cause == causeService {
			return ""
		}
	}
	return "the worker cannot run any of its operations"
}

func (s *session) serveLive(w http.ResponseWriter, _ *http.Request) {
	if problem := s.livenessProblem(time.Now()); problem != "" {
		http.Error(w, problem, http.StatusServiceUnavailable)
	}
}

// contactProblem returns why the worker does not count as connected, or "". Only a response counts,
// because a rollout must stop at a worker whose first call hangs.
func (s *session) contactProblem() string {
	switch {
	case s.unreachable.Load():
		return "the server is unreachable"
	case !s.accepted.Load():
		return "no server has accepted the worker yet"
	default:
		return ""
	}
}

func (s *session) serveReady(w http.ResponseWriter, r *http.Request) {
	select {
	case <-s.shutdown.draining:
		http.Error(w, "the worker is draining", http.StatusServiceUnavailable)
	default:
		if problem := s.contactProblem(); problem != "" {
			http.Error(w, problem, http.StatusServiceUnavailable)
			return
		}
		s.serveLive(w, r)
	}
}
