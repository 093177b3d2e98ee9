package crash

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// entry is the submitter's record of one job.
type entry struct {
	tenant, key string
	payload     payload
	id          string // empty until a submission was acknowledged
	cancelled   bool   // a cancellation was requested
	end         *finalState
}

// finalState is a job's first observed final state. It must never change.
type finalState struct {
	state  fairleadv1.JobState
	finish int64 // unix nanoseconds
	result string
	full   bool // result is known
}

// applied is an outcome that the server accepted.
type applied struct {
	Job    string `json:"job"`
	Token  string `json:"token"`
	Result string `json:"result"`
}

// ledger records acknowledged calls. A contradiction fails the test immediately.
type ledger struct {
	t *testing.T

	mu      sync.Mutex
	byKey   map[string]*entry // tenant and key
	byID    map[string]*entry
	acked   []*entry // in the order of the acknowledgements
	applied map[string]applied
	over    map[string]bool // ids of jobs known to have ended
	repeats int             // acknowledgements of a key that had been acknowledged before
}

func newLedger(t *testing.T) *ledger {
	return &ledger{
		t: t, byKey: map[string]*entry{}, byID: map[string]*entry{}, applied: map[string]applied{},
		over: map[string]bool{},
	}
}

func nameOf(tenant, key string) string { return tenant + "/" + key }

// submitting notes that e is about to be submitted for the first time.
func (l *ledger) submitting(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byKey[nameOf(e.tenant, e.key)] = e
}

// acknowledged records the ID returned for a submission of e, which must never change.
func (l *ledger) acknowledged(e *entry, id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case e.id == "":
		if other := l.byID[id]; other != nil {
			l.t.Errorf("job %s has two idempotency keys, %s and %s",
				id, nameOf(other.tenant, other.key), nameOf(e.tenant, e.key))
		}
		e.id = id
		l.byID[id] = e
		l.acked = append(l.acked, e)
	case e.id != id:
		l.t.Errorf("the idempotency key %s maps to both %s and %s",
			nameOf(e.tenant, e.key), e.id, id)
	default:
		l.repeats++
	}
}

// took records an accepted outcome. The server must never accept another one for the job.
func (l *ledger) took(a applied) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, again := l.applied[a.Job]
	if again && before != a {
		l.t.Errorf("two outcomes of job %s were accepted: %+v and %+v", a.Job, before, a)
	}
	l.applied[a.Job] = a
	l.over[a.Job] = true
}

// cancelling notes that e is about to be cancelled.
func (l *ledger) cancelling(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.cancelled = true
}

// recordFinished records a finished job as the server returned it. full is true if it includes its
// result.
func (l *ledger) recordFinished(e *entry, job *fairleadv1.Job, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	state := job.GetState()
	if !client.Ended(state) {
		l.t.Errorf("job %s had finished, but is now %v", e.id, state)
		return
	}
	seen := finalState{
		state: state, finish: job.GetFinishTime().AsTime().UnixNano(),
		result: job.GetResult().GetJson(), full: full,
	}
	switch {
	case e.end == nil:
		e.end = &seen
		l.over[e.id] = true
	case e.end.state != seen.state || e.end.finish != seen.finish:
		l.t.Errorf("job %s had ended as %v at %d and has now as %v at %d",
			e.id, e.end.state, e.end.finish, seen.state, seen.finish)
	case e.end.full && full && e.end.result != seen.result:
		l.t.Errorf("job %s had the result %s and has %s now", e.id, e.end.result, seen.result)
	}
	if full {
		e.end.result, e.end.full = seen.result, true
		if err := l.checkLocked(e); err != nil {
			l.t.Error(err)
		}
	}
}

// checkLocked compares the outcome of e with the acknowledged calls.
func (l *ledger) checkLocked(e *entry) error {
	a, taken := l.applied[e.id]
	switch e.end.state {
	case fairleadv1.JobState_JOB_STATE_SUCCEEDED:
		if err := e.payload.checkResult(e.end.result); err != nil {
			return fmt.Errorf("job %s: %w", e.id, err)
		}
		if taken && a.Result != e.end.result {
			return fmt.Errorf("job %s has the result %s, but %s was acknowledged",
				e.id, e.end.result, a.Result)
		}
		return nil
	case fairleadv1.JobState_JOB_STATE_CANCELLED:
		if !e.cancelled {
			return fmt.Errorf("job %s is cancelled without a request", e.id)
		}
		if taken {
			return fmt.Errorf("job %s is cancelled; its outcome had been acknowledged", e.id)
		}
		return nil
	case fairleadv1.JobState_JOB_STATE_UNSPECIFIED, fairleadv1.JobState_JOB_STATE_DELAYED,
		fairleadv1.JobState_JOB_STATE_READY,
		fairleadv1.JobState_JOB_STATE_LEASED, fairleadv1.JobState_JOB_STATE_FAILED,
		fairleadv1.JobState_JOB_STATE_EXPIRED,
		fairleadv1.JobState_JOB_STATE_QUARANTINED:
		return fmt.Errorf("job %s ended as %v", e.id, e.end.state)
	default:
		return fmt.Errorf("job %s ended as %v", e.id, e.end.state)
	}
}

// counts returns how many submissions and how many outcomes were acknowledged.
func (l *ledger) counts() (acked, taken int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked), len(l.applied)
}

// outstanding returns the number of jobs that are not known to have finished.
func (l *ledger) outstanding() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked) - len(l.over)
}

// snapshot returns the acknowledged entries, and which of them are known to have finished.
func (l *ledger) snapshot() (entries []*entry, ended map[*entry]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ended = make(map[*entry]bool, len(l.acked))
	for _, e := range l.acked {
		if _, taken := l.applied[e.id]; taken || e.end != nil {
			ended[e] = true
		}
	}
	return slices.Clone(l.acked), ended
}

// find returns a job's entry, or nil if its idempotency key was never submitted.
func (l *ledger) find(tenant string, job *fairleadv1.Job) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byKey[nameOf(tenant, job.GetIdempotencyKey())]
}

// pick returns one of the tenant's acknowledged entries, or nil if there is none.
func (l *ledger) pick(tenant string, n func(int) int) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	for range 10 {
		if len(l.acked) == 0 {
			return nil
		}
		i := n(len(l.acked))
		if n(2) == 0 { // a recent entry, which may still be running
			i = len(l.acked) - 1 - n(min(len(l.acked), 32))
		}
		if e := l.acked[i]; e.tenant == tenant {
			return e
		}
	}
	return nil
}
