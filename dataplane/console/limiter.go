package console

import (
	"context"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
)

// pageRestMax caps how long a slot stays held after a page is built. A slow page has mostly waited
// for the API.
const pageRestMax = 200 * time.Millisecond

// pageLimiter limits concurrent page builds per tenant, so that a tenant's flood of requests delays
// only itself. A page costs far more than the small API calls that the gateway counts for it.
type pageLimiter struct {
	most int

	mu       sync.Mutex
	byTenant map[cell.TenantID]*pageSemaphore
}

type pageSemaphore struct {
	taken chan struct{}
	users int // holding or waiting for a slot
}

func newPageLimiter(most int) *pageLimiter {
	return &pageLimiter{most: most, byTenant: map[cell.TenantID]*pageSemaphore{}}
}

// take waits until a page may be made for c.
func (t *pageLimiter) take(ctx context.Context, c Caller) (done func(), _ error) {
	if c.Operator() {
		return func() {}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	q := t.addUsers(c.Tenant, 1)
	select {
	case q.taken <- struct{}{}:
	case <-ctx.Done():
		t.addUsers(c.Tenant, -1)
		return nil, reject(connect.CodeResourceExhausted,
			"your tenant has requested too many pages at once: close some and try again")
	}
	began := time.Now()
	return func() {
		time.AfterFunc(min(restFactor*time.Since(began), pageRestMax), func() {
			<-q.taken
			t.addUsers(c.Tenant, -1)
		})
	}, nil
}

func (t *pageLimiter) addUsers(id cell.TenantID, n int) *pageSemaphore {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.byTenant[id]
	if q == nil {
		q = &pageSemaphore{taken: make(chan struct{}, t.most)}
		t.byTenant[id] = q
	}
	q.users += n
	if q.users == 0 {
		delete(t.byTenant, id)
	}
	return q
}
