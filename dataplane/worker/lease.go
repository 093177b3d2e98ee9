package worker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// errInterrupted is returned when a drain or a move interrupts a Lease.
var errInterrupted = errors.New("interrupted")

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

// An empty response that took this long causes no backoff. A gateway may end a shared Lease after
// about a second.
const (
	heldLeaseMin       = time.Second
	heldSharedLeaseMin = heldLeaseMin / 2
)

// leaseCall is one Lease and its retries.
type leaseCall struct {
	visit *visit
	req   *pb.LeaseRequest
	full  bool // it is shared and has no free slot, so the gateway responds at once
}

// bounced reports whether an empty response came too early. The cell is then stopping, or counts
// more leases than this worker has.
func (p *leaseCall) bounced(took time.Duration) bool {
	least := heldLeaseMin
	if p.visit.shared {
		least = heldSharedLeaseMin
	}
	return !p.full && took < min(least, p.req.GetWait().AsDuration()/2)
}

// runLease keeps a Lease open while the ledger wants one, until ctx ends. base ends with the drain.
func (s *session) runLease(ctx, base context.Context, operations []string) {
	defer s.leaveShared(base, operations)
	empty := client.Backoff{Min: emptyDelayMin, Max: emptyDelayMax}
	caller := &caller{session: s, call: "lease"}
	full := time.NewTicker(fullLeaseEvery)
	defer full.Stop()
	for bounces := 0; ; {
		call, interrupt := context.WithCancel(ctx)
		p := s.awaitLease(ctx, operations, full.C, interrupt)
		if p == nil {
			interrupt()
			return
		}

		began := time.Now()
		answer, err := s.lease(call, caller, p)
		interrupt()
		interrupted := errors.Is(err, errInterrupted)
		if interrupted && ctx.Err() != nil && !p.visit.shared {
			answer = s.lastLease(base, p.visit, operations)
		}
		s.leased(p.visit, answer)
		if err != nil && !interrupted {
			return
		}

		if interrupted || len(answer.GetLeases()) > 0 || !p.bounced(time.Since(began)) {
			bounces = 0
			continue
		}
		bounces++
		if client.Pause(ctx, empty.Next(bounces, 0)) != nil {
			return
		}
	}
}

// awaitLease returns the next Lease to make, or nil if ctx ends. interrupt must end that Lease.
func (s *session) awaitLease(
	ctx context.Context, operations []string, full <-chan time.Time, interrupt context.CancelFunc,
) *leaseCall {
	for next := s.nextLeaseLocked; ; {
		s.mu.Lock()
		s.expirePrefetchLocked()
		if req := next(operations); req != nil {
			v := s.ledger.visit
			v.last, v.interrupt = req, interrupt
			p := &leaseCall{visit: v, req: req, full: v.shared && v.freeSlots(req) <= 0}
			s.ledger.parked = p.full
			if !v.shared {
				s.startExtendLocked(s.ledger.home)
			}
			s.mu.Unlock()
			return p
		}
		s.mu.Unlock()

		select {
		case <-s.leaseWake:
			next = s.nextLeaseLocked
		case <-full:
			next = s.fullLeaseLocked
		case <-ctx.Done():
			return nil
		}
	}
}

// nextLeaseLocked returns the Lease to make now, or nil.
func (s *session) nextLeaseLocked(operations []string) *pb.LeaseRequest {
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
		req.Slots = int32(min(s.announced.slots, max(1, s.ledger.running+1-s.ledger.away())))
		req.Prefetch, req.MaxJobs = 0, 1
	}
	if s.window.grown() { // the cell must soon hear that an idle worker's window has shrunk
		req.Wait = durationpb.New(min(s.pollWait, s.window.idleMax()))
	}
	if req.GetShared() && req.GetPrefetch() > 0 { // the offer must not outlast its reason
		more = earlier(more, s.prefetchUntil)
	}
	if !more.IsZero() {
		wait := min(req.GetWait().AsDuration(), more.Sub(now))
		req.Wait = durationpb.New(max(time.Millisecond, wait))
	}
	return req
}

// fullLeaseLocked returns the periodic Lease of a full worker, or nil if the worker has capacity.
func (s *session) fullLeaseLocked(operations []string) *pb.LeaseRequest {
	if s.ledger.room() > 0 && !s.ledger.parked {
		return nil
	}
	return s.announcementLocked(operations)
}

// announcementLocked returns a Lease that describes the worker and waits for nothing, or nil.
func (s *session) announcementLocked(operations []string) *pb.LeaseRequest {
	if s.ledger.draining || s.ledger.leasing || s.offerLocked().slots < 1 {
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
	v := s.ledger.visit
	req := &pb.LeaseRequest{
		Session:        v.session,
		Worker:         s.cfg.Name,
		Operations:     operations,
		Slots:          int32(max(1, s.announced.slots)), // only a last Lease can have none
		Prefetch:       int32(s.announced.prefetch),
		MaxJobs:        int32(s.ledger.leaseSize()),
		Sequence:       s.leaseSeq,
		ReportSequence: v.reportSequence(),
		Held:           s.ledger.refs(v),
		Wait:           durationpb.New(s.pollWait),
		LeaseDuration:  durationpb.New(s.cfg.LeaseDuration),
		Group:          cmp.Or(v.group, int32(s.cfg.Group)),
		Classes:        s.classes,
		Floating:       v.shared || v.cell != "",
	}
	if v.shared {
		req.Shared, req.Labels = true, s.cfg.Labels
	}
	return req
}

// lease retries one Lease until it is answered, changing only its wait. It returns errInterrupted
// if ctx ends, or the server's rejection if that is final.
func (s *session) lease(ctx context.Context, c *caller, p *leaseCall) (*pb.LeaseResponse, error) {
	req := p.req
	for {
		if s.hasProbes() && s.contactProblem() != "" {
			req.Wait = durationpb.New(0) // readiness must not wait for the end of a long poll
		}

		began, wait := time.Now(), req.GetWait().AsDuration()
		attempt, cancel := context.WithTimeout(ctx, wait+callTimeout)
		answer, err := p.visit.service.Lease(attempt, req)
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
			return nil, errInterrupted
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
				return nil, errInterrupted
			}
			return nil, e
		}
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
	req := s.leaseRequestLocked(operations)
	s.mu.Unlock()
	req.MaxJobs, req.Wait = 1, durationpb.New(lastLeaseWait)
	if v.shared {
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

// leaveShared waits for the drain, and then tells the gateway to stop counting a shared worker's
// slots.
func (s *session) leaveShared(base context.Context, operations []string) {
	<-s.shutdown.draining
	s.mu.Lock()
	v := s.ledger.visit
	s.mu.Unlock()
	if !v.shared {
		return
	}

	s.leased(v, s.lastLease(base, v, operations))
	s.mu.Lock()
	s.ledger.leaving = false
	s.mu.Unlock()
	notify(s.changed)
}

// leased processes the response to a Lease, which may be nil.
func (s *session) leased(v *visit, answer *pb.LeaseResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ledger.leasing, v.interrupt = false, nil
	for leases := answer.GetLeases(); len(leases) > 0; {
		cell, n := leases[0].GetCell(), 1
		for n < len(leases) && leases[n].GetCell() == cell {
			n++
		}
		s.grantLocked(v.pipeline(cell), leases[:n])
		s.ledger.parked = false
		leases = leases[n:]
	}
	s.grantedLocked()

	if v != s.ledger.visit {
		s.retireLocked(v)
	}
	if s.ledger.draining {
		notify(s.changed)
	}
}
