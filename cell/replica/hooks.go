package replica

import (
	"context"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
)

// Hooks connect a feature to a replica. Any of them may be nil. The hooks of Apply and Restore run
// on followers too, and once per entry rather than once per job.
type Hooks struct {
	// BeforeLead runs without the lock before a leadership begins. An error aborts Lead.
	BeforeLead func(context.Context) error
	// Authorize may reject the request of a context. It runs without the lock, just before a call
	// is queued and just after a read.
	Authorize func(context.Context) error
	// Review runs under the lock for every tenant when a leadership begins.
	Review func(*engine.Tenant)
	// LeaderBuilt runs under the lock before a new or rebuilt leader is installed.
	LeaderBuilt func(*leader.Leader)
	// Run runs in its own goroutine during a leadership. It must return when its context is done.
	Run func(context.Context)
	// LostLead runs under the lock when a leadership ends.
	LostLead func()

	// BeforeApply runs before the state applies an entry. own is true if this leader proposed it.
	BeforeApply func(v View, entry *engine.Entry, own bool)
	// Applied runs after the state has applied an entry, before the leader sees the result and
	// before any call is answered. It must not retain a.
	Applied func(v View, a *Applied)
	// Erased runs without the lock to clear the statistics of a deleted tenant, before any call is
	// answered. It may run several times for one deletion.
	Erased func(cell.TenantID)
	// AfterUnlock runs at the end of Apply, after the entry's calls have been answered.
	AfterUnlock func()

	// Restoring runs without the lock on a restored state that is not shared yet. The function that
	// it returns runs under the lock, when that state replaces the current one.
	Restoring func(*engine.State) (install func())
}

// Applied describes an entry that the state has just applied.
type Applied struct {
	engine.Applied

	Entry *engine.Entry
	// Own is true if this replica's leader proposed the entry.
	Own bool
	// Erased lists the tenants whose statistics the entry makes obsolete.
	Erased []cell.TenantID
}

// AddHooks registers hooks, which run in the order of registration. It must be called before the
// replica is used.
func (r *Replica) AddHooks(hooks ...Hooks) { r.hooks = append(r.hooks, hooks...) }

// Forget runs the Erased hooks for a tenant. The caller must not hold the lock.
func (r *Replica) Forget(tenant cell.TenantID) {
	r.payloads.salvage.forget(tenant)
	for i := range r.hooks {
		if f := r.hooks[i].Erased; f != nil {
			f(tenant)
		}
	}
}

func (r *Replica) beforeLead(ctx context.Context) error {
	for i := range r.hooks {
		if f := r.hooks[i].BeforeLead; f != nil {
			if err := f(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Replica) review(t *engine.Tenant) {
	for i := range r.hooks {
		if f := r.hooks[i].Review; f != nil {
			f(t)
		}
	}
}

func (r *Replica) leaderBuilt(lead *leader.Leader) {
	for i := range r.hooks {
		if f := r.hooks[i].LeaderBuilt; f != nil {
			f(lead)
		}
	}
}

func (r *Replica) lostLead() {
	for i := range r.hooks {
		if f := r.hooks[i].LostLead; f != nil {
			f()
		}
	}
}

func (r *Replica) beforeApply(entry *engine.Entry, own bool) {
	for i := range r.hooks {
		if f := r.hooks[i].BeforeApply; f != nil {
			f(r.view(), entry, own)
		}
	}
}

func (r *Replica) afterApply(a *Applied) {
	for i := range r.hooks {
		if f := r.hooks[i].Applied; f != nil {
			f(r.view(), a)
		}
	}
}

func (r *Replica) afterUnlock() {
	for i := range r.hooks {
		if f := r.hooks[i].AfterUnlock; f != nil {
			f()
		}
	}
}

func (r *Replica) authorize(ctx context.Context) error {
	for i := range r.hooks {
		if f := r.hooks[i].Authorize; f != nil {
			if err := f(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
