package users

import (
	"context"
	"errors"
	"slices"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
)

// An Upheaval is what happens to the tenants in the middle of a tour. Each rebuilds their state in
// a different way, and users must not be able to tell.
type Upheaval string

// The upheavals.
const (
	Failover    Upheaval = "failover" // by a graceful restart, and then by a crash
	Reboot      Upheaval = "reboot"   // of every agent, and of the replicas from a snapshot
	Migration   Upheaval = "migration"
	Reversal    Upheaval = "reversal"    // of a migration
	Restoration Upheaval = "restoration" // from a backup, which undoes the later changes
)

// Upheavals returns every upheaval.
func Upheavals() []Upheaval {
	return []Upheaval{Failover, Reboot, Migration, Reversal, Restoration}
}

// Site returns the cluster that a tour with this upheaval needs.
func (u Upheaval) Site() Site {
	s := Site{Cells: map[string]int{CellA: 3}, Encrypted: u != Failover && u != Reversal}
	if u == Migration || u == Reversal {
		s.Cells[CellB] = 1
	}
	return s
}

// scripts returns the errands of a tour. Each one that does not wait for the upheaval runs on two
// sites, which differ in their cells and their encryption. All of them together would have more
// kinds of workers than the 64 that a cell serves at once.
func (u Upheaval) scripts() []script {
	list := lastingScripts()
	for i, s := range briefScripts() {
		tours := rotate(uint64(i), []Upheaval{Failover, Migration}, []Upheaval{Reboot, Reversal})
		if slices.Contains(tours, u) {
			list = append(list, s)
		}
	}
	return list
}

func (r *run) upheave(ctx context.Context, t *tour) (err error) {
	harm := func(h Harm, machines Target) {
		f := Fault{h, machines, CellA}
		r.breakMachine(ctx, incident{action: breakMachine, fault: f, length: promptly})
	}

	switch t.kind {
	case Failover:
		harm(Restart, Leader)
		t.pass(copied)
		repair := r.cluster.Break(Fault{Harm: Kill, Target: Control}, func() {})
		t.pass(divided)
		repair()
		harm(Kill, Leader)
	case Reboot:
		err = r.causeSnapshot(ctx)
		harm(Restart, Control)
		harm(Restart, Gateway)
		sleep(ctx, machineRecovery)
		t.pass(copied, divided)
		harm(Kill, WholeCell)
	case Migration:
		r.migrateAll(ctx, t, move, stops{
			shadowing: func() { t.pass(copied) }, divided: func() { t.pass(divided) },
		})
	case Reversal:
		// The changes of the batch class are then made in the target, and must be copied back.
		r.migrateAll(ctx, t, moveBack, stops{
			shadowing: func() {}, divided: func() { t.pass(copied, divided) },
		})
	case Restoration:
		restore, failed := r.cluster.BackUp()
		t.pass(copied, divided)
		err = errors.Join(failed, restore(t.movers))
	}

	sleep(ctx, machineRecovery)
	return err
}

// migrateAll moves the tenants that wait for the upheaval, and makes the stops for the resident.
func (r *run) migrateAll(ctx context.Context, t *tour, a action, at stops) {
	for _, name := range t.movers {
		in := incident{action: a, tenant: &tenant{Name: name, Cell: CellA}}
		if name == resident {
			in.stops = &at
		}
		r.migrate(ctx, in)
	}

	// On a healthy cluster, no migration has a reason to turn back by itself.
	r.Update(func(h *ledger.History) {
		for i := range h.Moves {
			if a == move {
				h.Moves[i].Want = CellB
			}
		}
	})
}

// causeSnapshot deletes a tenant, because every replica then replaces its log with a snapshot.
func (r *run) causeSnapshot(ctx context.Context) error {
	t := &tenant{Name: "passer-by"}
	if err := r.enroll(ctx, t.Name); err != nil {
		return err
	}
	_, err := r.clients[keyPlatform].ForTenant(t.Name).Submit(ctx, client.Job{Operation: opOrphan})
	r.offboard(ctx, t)
	return err
}
