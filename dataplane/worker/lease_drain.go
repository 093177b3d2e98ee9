package worker

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The limits of the Leases that a drain still makes: see [session.lastLease].
const (
	lastLeaseTimeout = 3 * time.Second // outlasts a busy cell's write or an election
	lastLeaseWait    = time.Millisecond
)

// leaveCell makes the last Lease after the drain has interrupted an open one, unless announceDrain
// makes it.
func (s *session) leaveCell(base context.Context, v *visit, operations []string) *pb.LeaseResponse {
	s.mu.Lock()
	announces := s.ledger.leaving
	s.mu.Unlock()

	if announces {
		return nil
	}
	return s.lastLease(base, v, operations)
}

// announceDrain waits for the drain, and then tells the server. A gateway stops counting a shared
// worker's slots, and a cell will not suspect the running jobs if the worker is killed.
func (s *session) announceDrain(base context.Context, operations []string) {
	<-s.shutdown.draining
	s.mu.Lock()
	v, announces := s.ledger.visit, s.ledger.leaving
	s.mu.Unlock()
	if !announces {
		return
	}

	s.leased(v, s.lastLease(base, v, operations))
	s.mu.Lock()
	s.ledger.leaving = false
	every := s.extendEvery
	s.mu.Unlock()
	notify(s.changed)

	// The call may have failed, and a new leader does not know about it.
	for client.Pause(base, every) == nil {
		s.mu.Lock()
		if s.ledger.running == 0 {
			s.mu.Unlock()
			return
		}
		req := s.leaseRequestLocked(operations)
		s.mu.Unlock()

		req.Leaving, req.MaxJobs, req.Wait = true, 1, durationpb.New(0)
		ctx, cancel := context.WithTimeout(base, lastLeaseTimeout)
		_, _ = v.service.Lease(ctx, req) // it grants no job
		cancel()
	}
}

// lastLease follows a Lease that a drain interrupted. That Lease may have granted jobs, which would
// be stuck until their leases expire. Another Lease tells the cell that they are not held, so it
// releases them without using an attempt. It asks for one job, the minimum, and the worker releases
// that too.
func (s *session) lastLease(base context.Context, v *visit, operations []string) *pb.LeaseResponse {
	s.mu.Lock()
	if v != s.ledger.visit { // its farewell does the same
		s.mu.Unlock()
		return nil
	}
	req, leaving := s.leaseRequestLocked(operations), s.ledger.leaving
	s.mu.Unlock()

	req.MaxJobs, req.Wait = 1, durationpb.New(lastLeaseWait)
	if leaving {
		req.Leaving, req.Wait = true, durationpb.New(0)
	}

	ctx, cancel := context.WithTimeout(base, lastLeaseTimeout)
	defer cancel()
	answer, err := v.service.Lease(ctx, req)
	if err != nil && ctx.Err() == nil {
		// A stream that has just been cut is replaced at once. An outage must not delay the exit.
		answer, err = v.service.Lease(ctx, req)
	}
	if err != nil {
		s.log.Warn("cannot release the last leased jobs; other workers get them when their "+
			"leases expire", "error", client.AsError(err))
		return nil
	}
	return answer
}
