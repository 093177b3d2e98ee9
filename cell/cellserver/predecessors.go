package cellserver

import (
	"context"
	"fmt"
	"sync"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// errCallerDeleted rejects a request whose tenant was deleted, and whose id is in use again.
var errCallerDeleted = fmt.Errorf("the request's tenant was deleted: %w", engine.ErrTenantUnknown)

// predecessors holds [tenancy.TenantPolicy.PredecessorEpoch] for the few tenants whose id was reused,
// so that requests are checked without the cell's lock. Epochs only rise, so no entry is ever wrong.
type predecessors struct {
	mu     sync.RWMutex
	epochs map[cell.TenantID]cell.Epoch
}

// add must be called before the policy opens the tenant's lanes.
func (p *predecessors) add(policy *tenancy.TenantPolicy) {
	if policy.PredecessorEpoch == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.epochs == nil {
		p.epochs = map[cell.TenantID]cell.Epoch{}
	}
	p.epochs[policy.Tenant] = max(p.epochs[policy.Tenant], policy.PredecessorEpoch)
}

func (p *predecessors) review(t *engine.Tenant) { p.add(&t.Policy) }

// check rejects a caller that was authenticated for an earlier tenant with the same id.
func (p *predecessors) check(c cell.Caller) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if c.Predates(p.epochs[c.Tenant]) {
		return errCallerDeleted
	}
	return nil
}

// authorize implements [replica.Hooks.Authorize].
func (s *Server) authorize(ctx context.Context) error {
	c, _ := s.cfg.Caller(ctx) // zero for the cell's own work
	return s.predecessors.check(c)
}
