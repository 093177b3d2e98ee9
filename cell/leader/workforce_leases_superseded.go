package leader

import (
	"encoding/binary"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// This file accounts for a handler that ignores the order to stop while its job runs again.
//
// A job has one lease at a time, so the earlier lease moves to a stand-in: an ID that no job has,
// like that of an evicted job. There it still counts toward its tenant's share. Otherwise a tenant
// could take every slot by cancelling and retrying its jobs. It no longer counts toward the
// tenant's running cap or any budget, where the job would wait for itself.

// standInOf returns the ID under which an attempt's lease is kept once it is superseded.
func standInOf(leaseRef LeaseRef) cell.JobID {
	id, token := leaseRef.JobID, leaseRef.Token
	unique := binary.BigEndian.Uint64(id[8:]) ^ token.Nonce
	binary.BigEndian.PutUint64(id[8:], unique+uint64(token.Attempt))

	const versionByte, version8 = 6, 0x80 // a job's ID is a UUID of version 7
	id[versionByte] = version8 | id[versionByte]&0x0f
	return id
}

func (le *lease) superseded() bool { return le.stop.formerJob != nil }

// workerRef returns the reference by which the worker knows the lease.
func (le *lease) workerRef() LeaseRef {
	if le.superseded() {
		return LeaseRef{JobID: *le.stop.formerJob, Token: le.token}
	}
	return LeaseRef{JobID: le.job, Token: le.token}
}

// mayOverlapItself reports whether a retried or preempted job may run again while its earlier
// handler ignores the order to stop. A concurrency key forbids that. j may be nil.
func mayOverlapItself(j *engine.Job) bool {
	return j != nil && j.State == engine.Ready && len(j.Spec.Keys) == 0
}

// supersede takes an overstaying lease from its job, so that the job can get another.
func (lt *leaseTable) supersede(le *lease) {
	job, standIn := le.job, standInOf(le.workerRef())

	// A tenant's own workers are no part of its share.
	idInUse := lt.get(standIn) != nil || lt.core.state.Job(standIn) != nil
	if le.private || idInUse {
		lt.writeOff(le)
		return
	}

	lt.probations.endProbe(le)
	lt.holdLog(le, nil)
	if s := le.session; s.trial == le {
		s.trial = nil
	}

	lt.remove(le)
	le.job, le.stop.formerJob = standIn, &job
	lt.add(le)
	lt.core.sched.Supersede(job, standIn)
}

// getSuperseded returns a session's superseded lease, or nil.
func (lt *leaseTable) getSuperseded(id SessionID, leaseRef LeaseRef) *lease {
	le := lt.get(standInOf(leaseRef))
	if le == nil || le.session.id != id || le.workerRef() != leaseRef {
		return nil
	}
	return le
}

// extendSuperseded extends a superseded lease up to its job's execution timeout, so that a hung
// handler does not use its tenant's share forever.
func (lt *leaseTable) extendSuperseded(le *lease) {
	if le.stopping() && !le.pastTimeout(lt.core.draft.now) {
		lt.extend(le)
		return
	}
	lt.writeOff(le)
}

// endSuperseded ends the superseded lease whose handler has returned an outcome, if there is one.
func (lt *leaseTable) endSuperseded(id SessionID, o *Outcome) {
	if le := lt.getSuperseded(id, LeaseRef{JobID: o.JobID, Token: o.Token}); le != nil {
		lt.end(le)
	}
}

// writeOff ends a revoked lease whose handler still runs. The handler then counts as hung: its
// worker loses the slot, but no tenant's share includes it.
func (lt *leaseTable) writeOff(le *lease) {
	s := le.session

	// A worker cannot lose more slots than it has offered.
	hasSlotToLose := s.pollSeq != 0 && int64(len(s.hung)) < s.offeredSlots
	if hasSlotToLose {
		s.hung = append(s.hung, hungHandler{
			LeaseRef: le.workerRef(), seen: lt.core.draft.now, confirmed: true,
		})
	}

	lt.end(le)
	lt.sessions.resizeOffered(s)
}
