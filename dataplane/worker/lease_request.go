package worker

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// fullLeaseEvery is how often a full worker sends a non-blocking Lease. Only a Lease tells the cell
// which operations a worker offers. Without one, a restarted cell could neither reclaim borrowed
// slots from a busy worker nor report its operations as served.
const fullLeaseEvery = 10 * time.Second

// nextLeaseLocked returns the Lease to make now, or nil.
func (s *session) nextLeaseLocked(operations []string) *pb.LeaseRequest {
	if !s.ledger.wantsLease() {
		if s.mustAnnounceLocked() {
			return s.announcementLocked(operations)
		}
		return nil
	}

	now := time.Now()
	offer, trial, nextTrial := s.ledger.offers(operations, now)
	if len(offer) == 0 || (trial && s.ledger.trying()) {
		return nil
	}

	s.ledger.leasing, s.ledger.stale = true, false
	req := s.leaseRequestLocked(offer)
	if trial {
		s.limitToProbeLocked(req)
	}
	if len(s.unreached) > 0 && !nextTrial.IsZero() {
		nextTrial = earlier(nextTrial, now.Add(unreachedPollWait))
	}
	prefetchEnd := s.limitWaitForPrefetchLocked(req)
	endWaitBy(req, now, earlier(nextTrial, prefetchEnd))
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
	if len(offer) == 0 || (trial && s.ledger.room() > 0) {
		return nil
	}

	s.ledger.leasing = true
	req := s.leaseRequestLocked(offer)
	req.Wait = durationpb.New(0)
	return req
}

// leaseRequestLocked returns the next Lease in the sequence, and records the capacity that it
// announces.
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
		Classes:        s.classes,
		ConfirmsStarts: true,
	}
	v.setMode(req, &s.cfg)
	return req
}

// limitToProbeLocked makes req ask for one job, which shows whether its operation works again.
func (s *session) limitToProbeLocked(req *pb.LeaseRequest) {
	req.Slots = int32(min(s.announced.slots, max(1, s.ledger.running+1-s.ledger.away())))
	req.Prefetch, req.MaxJobs = 0, 1
}

// limitWaitForPrefetchLocked keeps req from offering a prefetch that is out of date. It shortens
// the wait, because the cell must soon hear that an idle worker's window has shrunk. It returns the
// time at which a shared worker's prefetch ends, or zero if req has none.
func (s *session) limitWaitForPrefetchLocked(req *pb.LeaseRequest) time.Time {
	if s.window.grown() {
		req.Wait = durationpb.New(min(s.pollWait, s.window.idleMax()))
	}

	if req.GetShared() && req.GetPrefetch() > 0 {
		return s.prefetchUntil
	}
	return time.Time{}
}

// endWaitBy shortens req's wait so that it ends when the worker's offer changes. Zero means never.
func endWaitBy(req *pb.LeaseRequest, now, change time.Time) {
	if !change.IsZero() {
		wait := min(req.GetWait().AsDuration(), change.Sub(now))
		req.Wait = durationpb.New(max(time.Millisecond, wait))
	}
}
