package worker

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// errDraining is returned when a drain interrupts a Lease.
var errDraining = errors.New("draining")

// pollWaitMin limits how short polls become behind a proxy that cuts them.
const pollWaitMin = 2 * time.Second

// The limits of the one Lease that a drain may still make: see [session.lastLease].
const (
	lastLeaseTimeout = 3 * time.Second // outlasts a busy cell's write or an election
	lastLeaseWait    = time.Millisecond
)

// fullLeaseEvery is how often a full worker sends a non-blocking Lease. Only a Lease tells the cell
// which operations a worker offers. Without one, a restarted cell could neither reclaim borrowed
// slots from a busy worker nor report its operations as served.
const fullLeaseEvery = 10 * time.Second

// runLease keeps a Lease open while the ledger wants one, until ctx ends. base ends with the drain.
func (s *session) runLease(ctx, base context.Context, operations []string) {
	empty := client.Backoff{Min: emptyDelayMin, Max: emptyDelayMax}
	caller := &caller{session: s, call: "lease"}
	full := time.NewTicker(fullLeaseEvery)
	defer full.Stop()
	for fast := 0; ; {
		req := s.nextLease(operations)
		for req == nil {
			select {
			case <-s.leaseWake:
				req = s.nextLease(operations)
			case <-full.C:
				req = s.fullLease(operations)
			case <-ctx.Done():
				return
			}
		}
		began := time.Now()
		answer, err := s.lease(ctx, caller, req)
		if errors.Is(err, errDraining) {
			answer = s.lastLease(base, operations)
		}
		s.leased(answer)
		if err != nil {
			return
		}
		waited := time.Since(began) >= min(time.Second, req.GetWait().AsDuration()/2)
		if len(answer.GetLeases()) > 0 || waited {
			fast = 0
			continue
		}
		// The cell did not hold the call: it is stopping, or counts more leases than this worker
		// has. Back off to avoid a busy loop.
		fast++
		if client.Pause(ctx, empty.Next(fast, 0)) != nil {
			return
		}
	}
}

// nextLease returns the Lease to make now, or nil.
func (s *session) nextLease(operations []string) *pb.LeaseRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ledger.wantsLease() {
		if s.mustAnnounceLocked() {
			return s.announcementLocked(operations)
		}
		return nil
	}
	now := time.Now()
	offer, trial, more := s.ledger.offers(operations, now)
	if len(offer) == 0 || trial && s.ledger.trying() {
		return nil
	}
	s.ledger.leasing, s.ledger.stale = true, false
	req := s.leaseRequestLocked(offer)
	if trial { // probe with one job whether the operation works again
		req.Slots = int32(min(s.announced.slots, s.ledger.running+1))
		req.Prefetch, req.MaxJobs = 0, 1
	}
	if s.window.grown() { // the cell must soon hear that an idle worker's window has shrunk
		req.Wait = durationpb.New(min(s.pollWait, s.window.idleMax()))
	}
	if !more.IsZero() {
		wait := min(req.GetWait().AsDuration(), more.Sub(now))
		req.Wait = durationpb.New(max(time.Millisecond, wait))
	}
	return req
}

// fullLease returns the periodic Lease of a full worker, or nil if the worker has capacity.
func (s *session) fullLease(operations []string) *pb.LeaseRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ledger.room() > 0 {
		return nil
	}
	return s.announcementLocked(operations)
}

// announcementLocked returns a Lease that describes the worker and waits for nothing, or nil.
func (s *session) announcementLocked(operations []string) *pb.LeaseRequest {
	if s.ledger.draining || s.ledger.leasing || s.ledger.capacity == 0 {
		return nil
	}
	offer, trial, _ := s.ledger.offers(operations, time.Now())
	if len(offer) == 0 || trial && s.ledger.room() > 0 {
		return nil
	}
	s.ledger.leasing = true
	req := s.leaseRequestLocked(offer)
	req.Wait = durationpb.New(0)
	return req
}

func (s *session) leaseRequestLocked(operations []string) *pb.LeaseRequest {
	s.leaseSeq++
	s.stats.LeaseCalls++
	s.announced = s.offerLocked()
	return &pb.LeaseRequest{
		Session:        s.id,
		Worker:         s.cfg.Name,
		Operations:     operations,
		Slots:          int32(s.announced.slots),
		Prefetch:       int32(s.announced.prefetch),
		MaxJobs:        int32(s.ledger.leaseSize()),
		Sequence:       s.leaseSeq,
		ReportSequence: s.ledger.reports.answered,
		Held:           s.ledger.refs(),
		Wait:           durationpb.New(s.pollWait),
		LeaseDuration:  durationpb.New(s.cfg.LeaseDuration),
		Group:          int32(s.cfg.Group),
		Classes:        s.classes,
	}
}

// lease retries one Lease until it is answered, changing only its wait. It returns errDraining if
// ctx ends, or the server's rejection if that is final.
func (s *session) lease(
	ctx context.Context, c *caller, req *pb.LeaseRequest,
) (*pb.LeaseResponse, error) {
	for {
		if s.hasProbes() && s.contactProblem() != "" {
			req.Wait = durationpb.New(0) // readiness must not wait for the end of a long poll
		}

		began, wait := time.Now(), req.GetWait().AsDuration()
		attempt, cancel := context.WithTimeout(ctx, wait+callTimeout)
		answer, err := s.service.Lease(attempt, req)
		cancel()
		took := time.Since(began)
		if err == nil {
			s.accepted.Store(true)
			c.answered()
			if took >= wait {
				s.pollWait = min(s.cfg.PollWait, s.pollWait+s.pollWait/16)
			}
			return answer, nil
		}
		if ctx.Err() != nil {
			return nil, errDraining
		}
		e := client.AsError(err)
		if e.Reason == "" && took > pollWaitMin && took < wait {
			// Either a proxy cuts off long calls or the server is down. The next attempt will tell.
			s.pollWait = max(pollWaitMin, took*3/4)
			req.Wait = durationpb.New(min(wait, s.pollWait))
			continue
		}
		if !c.again(ctx, e) {
			if ctx.Err() != nil {
				return nil, errDraining
			}
			return nil, e
		}
	}
}

// lastLease follows a Lease that a drain interrupted. That Lease may have granted jobs, which would
// be stuck until their leases expire. Another Lease tells the cell that they are not held, so it
// releases them without using an attempt. It asks for one job, the minimum, and the worker releases
// that too.
func (s *session) lastLease(base context.Context, operations []string) *pb.LeaseResponse {
	s.mu.Lock()
	req := s.leaseRequestLocked(operations)
	s.mu.Unlock()
	req.MaxJobs, req.Wait = 1, durationpb.New(lastLeaseWait)
	ctx, cancel := context.WithTimeout(base, lastLeaseTimeout)
	defer cancel()
	answer, err := s.service.Lease(ctx, req)
	if err != nil && ctx.Err() == nil {
		// A stream that has just been cut is replaced at once. An outage must not delay the exit.
		answer, err = s.service.Lease(ctx, req)
	}
	if err != nil {
		s.log.Warn("cannot release the last leased jobs; other workers get them when their "+
			"leases expire", "error", client.AsError(err))
		return nil
	}
	return answer
}

// leased processes the response to a Lease, which may be nil.
func (s *session) leased(answer *pb.LeaseResponse) {
	s.mu.Lock()
	s.ledger.leasing = false
	s.grantedLocked(answer.GetLeases())
	draining, ended := s.ledger.draining, len(s.ledger.ended) > 0
	s.mu.Unlock()
	if ended {
		notify(s.reportWake)
	}
	if draining {
		notify(s.changed)
	}
}
