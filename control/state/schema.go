package state

import (
	"encoding/binary"

	"github.com/fairlead/fairlead/cell"
)

// tables are the rows of one generation.
type tables struct {
	plans         table[Plan]
	budgets       table[Budget]
	organizations table[Organization]
	tenants       table[Tenant]
	keys          table[Key]
	cells         table[Cell]
	assignments   table[Assignment]
	unplaced      table[cell.TenantID] // tenants without an assignment; derived, and in no snapshot
	decisions     table[decision]
	profiles      table[packedProfile]
	agents        table[Agent]
	tokens        table[JoinToken]
	migrations    table[Migration]
	deletions     table[Deletion]
	auditLog      table[AuditRecord]
}

// order names a secondary index.
type order string

const (
	byOrganization order = "organization" // then by id; only what has one
	byFold         order = "fold"         // the id without the case of its letters, then by id
	byTenant       order = "tenant"       // then by id; of migrations the newest first
	byDefault      order = "default"      // only the default plan
	byHash         order = "hash"
	byCell         order = "cell" // then by what else names the row
	byAge          order = "age"  // of decisions the oldest first, of migrations the newest
	byLive         order = "live" // only what has not ended, the oldest first
	byEnd          order = "end"  // only what has ended, what ended first before others
)

func newTables(inPlace *bool) tables {
	var t tables
	t.plans = newTable(inPlace, func(p *Plan) string { return string(p.ID) },
		newIndex(byDefault, func(p *Plan) string { return only(p.Default, string(p.ID)) }))
	t.budgets = newTable(inPlace, func(b *Budget) string { return string(b.ID) })
	t.organizations = newTable(inPlace, func(o *Organization) string { return string(o.ID()) })
	t.tenants = newTable(inPlace, func(t *Tenant) string { return string(t.ID()) },
		newIndex(byOrganization, func(t *Tenant) string {
			return only(t.Policy.Organization != "", join(t.Policy.Organization, t.ID()))
		}),
		newIndex(byFold, func(t *Tenant) string {
			return join(cell.FoldID(string(t.ID())), t.ID())
		}))
	t.keys = newTable(inPlace, func(k *Key) string { return string(k.ID) },
		newIndex(byTenant, func(k *Key) string { return join(k.Tenant, k.ID) }),
		newIndex(byHash, func(k *Key) string { return string(k.Hash[:]) }))
	t.cells = newTable(inPlace, func(c *Cell) string { return string(c.ID) })
	t.assignments = newTable(inPlace, func(a *Assignment) string { return laneKey(a.Lane) },
		newIndex(byCell, func(a *Assignment) string { return join(a.Cell, laneKey(a.Lane)) }))
	t.unplaced = newTable(inPlace, func(id *cell.TenantID) string { return string(*id) })
	t.decisions = newTable(inPlace, func(d *decision) string { return string(d.tenant) },
		newIndex(byAge, func(d *decision) string { return join(number8(d.index), d.tenant) }))
	t.profiles = newTable(inPlace, func(p *packedProfile) string { return string(p.tenant) })
	t.agents = newTable(inPlace, func(a *Agent) string { return string(a.Name) },
		newIndex(byCell, func(a *Agent) string { return join(a.Cell, a.Name) }))
	t.tokens = newTable(inPlace, func(t *JoinToken) string { return string(t.Hash[:]) })
	t.migrations = newTable(inPlace, func(m *Migration) string { return string(m.ID) },
		newIndex(byAge, func(m *Migration) string { return newest(m.Number) }),
		newIndex(byTenant, func(m *Migration) string { return join(m.Tenant, newest(m.Number)) }),
		newIndex(byLive, func(m *Migration) string { return only(!m.Done(), number8(m.Number)) }),
		newIndex(byEnd, func(m *Migration) string { return only(m.Done(), number8(m.EndNumber)) }))
	t.deletions = newDeletions(inPlace)
	t.auditLog = newTable(inPlace, func(r *AuditRecord) string { return number8(r.Sequence) })
	return t
}

// fork forks the tables that a manifest changes once for each tenant.
func (t *tables) fork(inPlace *bool) {
	t.organizations.fork(inPlace)
	t.tenants.fork(inPlace)
	t.cells.fork(inPlace)
	t.assignments.fork(inPlace)
	t.unplaced.fork(inPlace)
}

// laneKey orders lanes by tenant and then by class.
func laneKey(l cell.Lane) string { return join(l.Tenant, string(rune('0'+l.Class))) }

// number8 is a number as a key of fixed length, whose order is the numbers'.
func number8(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }

// newest is number8 with the largest first.
func newest(n uint64) string { return number8(^n) }

// only returns the key of a row that belongs in an index only under a condition.
func only(in bool, key string) string {
	if !in {
		return ""
	}
	return key
}
