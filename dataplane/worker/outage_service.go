package worker

import (
	"context"
	"sync"
	"time"
)

// A worker whose service is down tries a job only rarely, because each try costs that job a lease
// and a line of its history. A connection costs the jobs nothing, so it is tried often.

const (
	reconnectEvery = time.Second
	// reconnectTimeout lets a distant service finish its handshake. The tries overlap, because a
	// host that is down may drop one without a response.
	reconnectTimeout = 3 * time.Second
	// unreachedPollWait limits a Lease for the worker's other operations, because the service's own
	// are offered again only by the next Lease.
	unreachedPollWait = 500 * time.Millisecond
)

// endpoint is the service to which a handler passes its jobs.
type endpoint interface {
	// reachable reports whether the service accepts a connection.
	reachable(ctx context.Context) bool
}

// watchServiceLocked begins to wait for the return of a service, unless that has begun.
func (s *session) watchServiceLocked(service endpoint) {
	if s.unreached[service] {
		return
	}

	s.unreached[service] = true
	s.spawnLocked(func(ctx context.Context) {
		awaitService(ctx, service)
		if ctx.Err() == nil {
			s.resumeService(service)
		}
	})
}

// awaitService returns when the service is reachable or ctx ends.
func awaitService(ctx context.Context, service endpoint) {
	var tries sync.WaitGroup
	defer tries.Wait()
	ctx, done := context.WithCancel(ctx)
	defer done()

	ticker := time.NewTicker(reconnectEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}

		tries.Go(func() {
			try, cancel := context.WithTimeout(ctx, reconnectTimeout)
			defer cancel()
			if service.reachable(try) {
				done()
			}
		})
	}
}

// resumeService ends the outages of a service that has returned.
func (s *session) resumeService(service endpoint) {
	s.mu.Lock()
	delete(s.unreached, service)
	ended := map[string]*outage{}
	for entry, o := range s.ledger.outages {
		if o.service == service {
			ended[entry] = o
			delete(s.ledger.outages, entry)
		}
	}
	s.mu.Unlock()

	for entry, o := range ended {
		s.logRecovery(entry, o)
		s.offerAgain()
	}
}
