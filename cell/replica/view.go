package replica

import (
	"cmp"
	"context"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/measure"
)

// View gives access to the state and the leader while the cell's lock is held. It is valid only
// until the function that received it returns. A function with a View parameter therefore runs
// under the lock, and must neither block nor call a method of Replica that takes the lock.
//
// The lock is exclusive, so it also guards any fields that a service accesses only through a View.
type View struct {
	State *engine.State
	// Leader is nil on a follower.
	Leader *leader.Leader

	replica *Replica
}

func (r *Replica) view() View { return View{State: r.state, Leader: r.lead, replica: r} }

// Current reports whether this replica leads, and its leader is not waiting to be rebuilt.
func (v View) Current() bool { return v.Leader != nil && v.replica.stale == nil }

// Measures returns the leader's statistics, or nil if they are off or the view is not current.
func (v View) Measures() *measure.Cell {
	if !v.Current() {
		return nil
	}
	return v.Leader.Query().Measures(v.replica.Now())
}

// View calls f with the lock held, at low priority: however many callers wait, at most one runs
// ahead of the cell's own work. It does not confirm leadership; see [Replica.Read].
func (r *Replica) View(f func(View)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	f(r.view())
}

// Update is View at the priority of the cell's own work. Only Apply may change replicated state.
func (r *Replica) Update(f func(View)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.view())
}

// Query is [Replica.View] for a function with a result.
func Query[T any](r *Replica, f func(View) T) T {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return f(r.view())
}

// Query2 is [Replica.View] for a function with two results.
func Query2[T, U any](r *Replica, f func(View) (T, U)) (T, U) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return f(r.view())
}

// Scan calls step under the lock until it reports no more work, it fails, or ctx is done. The lock
// is released between steps, and each step must take only a fraction of a millisecond.
func (r *Replica) Scan(ctx context.Context, step func(View) (more bool, err error)) error {
	return r.mu.scan(ctx, func() (bool, error) { return step(r.view()) })
}

// Search is Scan for requests that a tenant can repeat at will. It sleeps for half of the time.
func (r *Replica) Search(ctx context.Context, step func(View) (more bool, err error)) error {
	return r.mu.search(ctx, func() (bool, error) { return step(r.view()) })
}

// Yield lets other tenants' requests run during a long request. The caller must hold no lock.
func (r *Replica) Yield(ctx context.Context) { r.mu.pause(ctx, 0) }

// Read makes the reads in look linearizable: this replica led throughout, and still led at some
// time after the call began. Otherwise Read returns ErrNotLeading, whatever look returned, because
// look's results and errors are both valid only if no other replica led.
func (r *Replica) Read(ctx context.Context, look func() error) error {
	term := r.Term()
	if !term.Leading() {
		return ErrNotLeading
	}
	err := look()
	if r.Confirm(ctx, term) != nil {
		return ErrNotLeading
	}
	return cmp.Or(r.authorize(ctx), err)
}

// ReadView is Read for a function that runs entirely under the lock.
func (r *Replica) ReadView(ctx context.Context, f func(View) error) error {
	return r.Read(ctx, func() error { return Query(r, f) })
}

// TenantOf returns a job's tenant, or "" if there is no such job. No field of a job may be read
// outside the lock, because a migration's import overwrites the whole job.
func (r *Replica) TenantOf(id cell.JobID) cell.TenantID {
	return Query(r, func(v View) cell.TenantID {
		if j := v.State.Job(id); j != nil {
			return j.Lane.ID.Tenant
		}
		return ""
	})
}
