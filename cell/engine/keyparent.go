package engine

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A handler gives its jobs idempotency keys so that its retry does not repeat them. Suppose that it
// submits 15 invoices on Friday and then fails. Their keys end on Saturday, but the failed job can
// be retried for two weeks.
//
// A key therefore records its parent. At the end of its window it is renewed for another, as long
// as the parent can run again. From then on the key is held: it counts only for that parent, so
// that next week's run can use the same keys.

// KeyParent identifies the job whose handler submitted an idempotency key. The zero value means
// none. It is half the size of a job's ID, because every key has one.
//
// A parent that the tenant had in this cell is identified by its acceptance number and class, which
// migrations preserve. Any other is remote, and only the random part of its ID is known.
type KeyParent int64

const (
	parentIsRemote KeyParent = 1
	parentIsBatch  KeyParent = 2
	parentFlagBits           = 2

	// openEndedHold limits the hold for a parent that this cell cannot see, or that may never finish.
	// It exceeds the default retention of a failed job by a day, for the parent's own run time.
	openEndedHold = 15 * 24 * time.Hour
)

// KeyParent returns the form in which a tenant's keys refer to a parent.
func (s *State) KeyParent(tenant cell.TenantID, id cell.JobID) KeyParent {
	j := s.JobOf(tenant, id)
	switch {
	case j == nil:
		return remoteParent(id)
	case j.Lane.ID.Class == cell.ClassBatch:
		return KeyParent(j.Seq<<parentFlagBits) | parentIsBatch
	default:
		return KeyParent(j.Seq << parentFlagBits)
	}
}

func remoteParent(id cell.JobID) KeyParent {
	return KeyParent(binary.BigEndian.Uint64(id[8:])<<parentFlagBits>>1) | parentIsRemote
}

// find returns a parent, or nil if it is gone. It returns false if this cell cannot know.
func (p KeyParent) find(t *Tenant) (*Job, bool) {
	home := t.Lane(cell.ClassInteractive)
	if p&parentIsBatch != 0 {
		home = t.Lane(cell.ClassBatch)
	}
	if p&parentIsRemote != 0 || !home.countsLeases() {
		return nil, false
	}
	return home.numbered(uint64(p >> parentFlagBits)), true
}

// matches reports whether a key's parent p may be a submission's parent q. While the tenant is split
// between cells, one job can be local at one submission and remote at the next.
func (p KeyParent) matches(q KeyParent, t *Tenant) bool {
	if p == 0 || q == 0 || (p^q)&parentIsRemote == 0 {
		return p != 0 && p == q
	}

	local, remote := p, q
	if p&parentIsRemote != 0 {
		local, remote = q, p
	}
	j, known := local.find(t)
	return !known || (j != nil && remoteParent(j.ID) == remote)
}

// SetKeyParent records the parent of a key that is not brief. It is stored as a negative KeyWindow,
// because a field would not fit into the size class of a Spec.
func (sp *Spec) SetKeyParent(p KeyParent) { sp.KeyWindow = -time.Duration(p) }

// BriefKey reports whether the job's key only deduplicates retries of its submission.
func (sp *Spec) BriefKey() bool { return sp.KeyWindow > 0 }

func (sp *shape) briefKey() bool       { return (*Spec)(sp).BriefKey() }
func (sp *shape) keyParent() KeyParent { return KeyParent(max(0, -sp.KeyWindow)) }

// HoldsKey reports whether a key has outlived its window, and counts only for its parent.
func (s *State) HoldsKey(l *Lane, key string) bool {
	return s.keyExpired(l, s.key(l, hashKey(key)))
}

// parentMayRun reports whether the parent of a key is unfinished or can be retried.
func (s *State) parentMayRun(l *Lane, r *keyRecord) bool {
	if r.parent == 0 {
		return false
	}

	parent, known := r.parent.find(l.Tenant)
	if !known || (parent != nil && !parent.State.Ended()) {
		return s.time < r.job.Created().Add(openEndedHold)
	}
	return parent != nil && parent.State != Succeeded
}

// renewKey holds a key for another window. It gets a new number, because keys expire in order.
func (s *State) renewKey(l *Lane, r *keyRecord) {
	renewed := *r
	renewed.held, renewed.expires = true, after(s.time, s.limits.KeyWindow)

	s.expireKey(l, r)
	s.importKey(l, &renewed)
	if l.watched() && s.holder(l, &renewed) == nil {
		s.markKey(l, &renewed)
	}
}

// keepForParent extends the default retention of a finished job while its parent may run, and
// reports whether it did. The parent's retry gets the job's ID again, and may wait for it.
func (s *State) keepForParent(j *Job) bool {
	r := keyRecord{job: j.ID, parent: j.Spec.keyParent()}
	if r.parent&parentIsRemote != 0 || j.Spec.Retry.FailedRetentionSeconds == 0 || j.Replaced() ||
		!s.parentMayRun(j.Lane, &r) {
		return false
	}

	// The limit is 45 days, which is longer than any retention of the parent.
	kept := (j.Retention() + s.limits.KeyWindow + time.Minute - 1).Truncate(time.Minute)
	kept = min(kept, math.MaxUint16*time.Minute)
	if kept <= j.Retention() {
		return false
	}

	s.touch(j)
	s.disarm(j)
	j.keptMinutes = uint16(kept / time.Minute) //nolint:gosec // limited above
	s.arm(j)
	return true
}
