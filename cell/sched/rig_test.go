package sched

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

const second cell.Instant = 1e9

func id(n uint64) cell.JobID {
	var id cell.JobID
	binary.BigEndian.PutUint64(id[8:], n)
	return id
}

// rig is a scheduler whose workers run every operation, for tests of the dispatch order.
type rig struct {
	*Scheduler

	t     tester
	offer OfferID
	seq   uint64
	names map[cell.JobID]string
}

// tester is the part of testing.TB that a rig needs.
type tester interface {
	Helper()
	Fatal(args ...any)
	Error(args ...any)
}

func newRig(t tester, change func(*Config), operations ...cell.Operation) *rig {
	t.Helper()
	cfg := DefaultConfig()
	if change != nil {
		change(&cfg)
	}
	s, err := New(cfg, 1000*second)
	if err != nil {
		t.Fatal(err)
	}
	d := &rig{Scheduler: s, t: t, names: map[cell.JobID]string{}}
	if len(operations) == 0 {
		operations = []cell.Operation{"op"}
	}
	d.offer = d.open(operations...)
	s.Resize(1e6, 1e6)
	return d
}

func (d *rig) open(operations ...cell.Operation) OfferID {
	d.t.Helper()
	offer, err := d.Open(SortOperations(operations), 0)
	if err != nil {
		d.t.Fatal(err)
	}
	return offer
}

// awaitOpening lets time pass until every queue has entered the offer sets that were opened.
func (s *Scheduler) awaitOpening() {
	for s.offers.opening != 0 {
		s.Advance(s.Wake(s.now))
	}
}

// add queues a job that is identified by its tenant and a number.
func (d *rig) add(it Item) cell.JobID {
	d.t.Helper()
	d.seq++
	it.ID, it.Seq = id(d.seq), d.seq
	if it.Lane.Class == 0 {
		it.Lane.Class = cell.ClassBatch
	}
	if it.Operation == "" {
		it.Operation = "op"
	}
	if it.Created == 0 {
		it.Created = 1000 * second
	}
	if d.tree.Tenant(it.Lane.Tenant) == nil {
		d.policy(tenancy.TenantPolicy{Tenant: it.Lane.Tenant, Weight: cell.WeightDefault})
	}
	if added, err := d.Add(it); !added || err != nil {
		d.t.Fatal(added, err)
	}
	d.names[it.ID] = fmt.Sprintf("%s%d", it.Lane.Tenant, d.seq)
	return it.ID
}

// policy sets the policy of p's tenant.
func (d *rig) policy(p tenancy.TenantPolicy) {
	d.t.Helper()
	if err := d.SetTenant(p); err != nil {
		d.t.Fatal(err)
	}
}

// weight sets a tenant policy that has only a weight.
func (d *rig) weight(tenant cell.TenantID, w cell.Weight) {
	d.t.Helper()
	d.policy(tenancy.TenantPolicy{Tenant: tenant, Weight: w})
}

func (d *rig) ask(offer OfferID) Ask {
	return Ask{Now: 1000 * second, Offer: offer, Classes: [2]bool{true, true}}
}

// grantUpTo grants at most the given number of jobs, and returns their names.
func (d *rig) grantUpTo(offer OfferID, most int) string {
	var names []string
	for range most {
		g, ok := d.Next(d.ask(offer))
		if !ok {
			break
		}
		names = append(names, d.names[g.Item.ID])
	}
	return strings.Join(names, " ")
}

func laneOf(tenant cell.TenantID) cell.Lane {
	return cell.Lane{Tenant: tenant, Class: cell.ClassBatch}
}

func (d *rig) check() {
	d.t.Helper()
	if err := d.checkAndSummarize(); err != nil {
		d.t.Error(err)
	}
}
