package outbox

import (
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

const (
	// A tenant whose turn made no progress backs off within these limits. Otherwise a large
	// rejected backlog would be claimed and marked at full speed in the application's own database.
	backoffMin = 100 * time.Millisecond
	backoffMax = 5 * time.Second
	// A batch releases its slot after stalledAfter, because a gateway holds calls to an unavailable
	// cell for seconds and tenants of other cells must not wait. batchesPerSlotMax limits the
	// memory that stalled batches use.
	stalledAfter      = 200 * time.Millisecond
	batchesPerSlotMax = 10
	// A claim that finds nothing has read all rows of the tenant's blocked sequences. The tenant
	// then rests for idleRestFactor times as long as the claim took.
	idleRestFactor = 4
	// forgetAfter is how long the state of a tenant without rows is kept.
	forgetAfter = 10 * retryDelayMax
)

// outcome is the result of a tenant's turn.
type outcome int

const (
	idle       outcome = iota // no row was claimed
	advanced                  // some rows are done
	deferred                  // every row waits for its own dependency; other rows may succeed
	rejected                  // every row must wait
	callFailed                // the whole call failed
)

// scheduler decides which tenants have a batch in flight.
type scheduler struct {
	slots   int
	tenants map[string]*tenantState
	holding map[string]time.Time // the tenants that hold a slot, and since when
	running int
	probing int // running tenants whose previous call failed
}

func newScheduler(slots int) *scheduler {
	return &scheduler{
		slots: slots, tenants: map[string]*tenantState{}, holding: map[string]time.Time{},
	}
}

type tenantState struct {
	running  bool
	probe    bool      // the last call failed, so the next one risks only one row
	failures int       // consecutive turns without progress
	next     time.Time // when the last turn and its backoff ended
	began    time.Time // of the last turn
}

// order sorts the due tenants, least recently served first.
func (t *scheduler) order(now time.Time, due []string) []string {
	maps.DeleteFunc(t.tenants, func(_ string, s *tenantState) bool {
		return !s.running && now.Sub(s.next) > forgetAfter
	})
	for _, tenant := range due {
		if t.tenants[tenant] == nil {
			t.tenants[tenant] = &tenantState{}
		}
	}
	return slices.SortedStableFunc(slices.Values(due), func(a, b string) int {
		return t.tenants[a].next.Compare(t.tenants[b].next)
	})
}

func (t *scheduler) full(now time.Time) bool {
	if len(t.holding) >= t.slots {
		maps.DeleteFunc(t.holding, func(_ string, since time.Time) bool {
			return now.Sub(since) >= stalledAfter
		})
	}
	return len(t.holding) >= t.slots || t.running >= t.slots*batchesPerSlotMax
}

// begin reports whether a tenant returned by order gets a turn. Tenants whose calls fail get at
// most half of the slots.
func (t *scheduler) begin(now time.Time, tenant string) (tenantState, bool) {
	s := t.tenants[tenant]
	if t.full(now) || s.running || now.Before(s.next) || s.probe && t.probing >= t.slots/2 {
		return *s, false
	}
	s.running, s.began, t.holding[tenant] = true, now, now
	t.running++
	if s.probe {
		t.probing++
	}
	return *s, true
}

func (t *scheduler) end(now time.Time, tenant string, o outcome) {
	s := t.tenants[tenant]
	delete(t.holding, tenant)
	t.running--
	if s.probe {
		t.probing--
	}
	s.running, s.next = false, now
	switch o {
	case idle:
		s.next = now.Add(min(idleRestFactor*now.Sub(s.began), backoffMax))
	case advanced:
		s.failures, s.probe = 0, false
	case deferred:
		s.failures, s.probe, s.next = s.failures+1, false, now.Add(backoffMin)
	case rejected, callFailed:
		s.failures, s.probe = s.failures+1, o == callFailed
		backoff := client.Backoff{Min: backoffMin, Max: backoffMax}
		s.next = now.Add(backoff.Next(s.failures, backoffMin))
	}
}
