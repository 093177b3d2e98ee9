package state

import (
	"encoding/binary"
	"iter"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/internal/table"
)

// tables holds the rows of one version of the state.
type tables struct {
	plans         table.Table[Plan]
	budgets       table.Table[Budget]
	organizations table.Table[Organization]
	tenants       table.Table[tenantRow]
	keys          table.Table[Key]
	cells         table.Table[Cell]
	assignments   table.Table[homesRow]
	unplaced      table.Table[cell.TenantID] // tenants without an assignment; derived, and in no snapshot
	decisions     table.Table[decisionRow]
	profiles      table.Table[packedProfile]
	agents        table.Table[Agent]
	tokens        table.Table[JoinToken]
	migrations    table.Table[Migration]
	deletions     table.Table[Deletion]
	holds         table.Table[Hold]
	abandonments  table.Table[abandonment]
	auditLog      table.Table[auditBlock] // by their last sequences
}

// The names of secondary indexes.
const (
	byOrganization = "organization" // then by id; only rows with an organization
	byFold         = "fold"         // case-folded id; omits lowercase ids
	byTenant       = "tenant"       // then by id; migrations newest first
	byDefault      = "default"      // only the default plan
	byPrefix       = "prefix"       // then by id; only organizations with a tenant prefix
	byHash         = "hash"
	byCell         = "cell"       // then by the rest of the row's key
	byBatchCell    = "batch cell" // only if it differs from the interactive lane's cell
	byAge          = "age"        // decisions oldest first, migrations newest first
	byLive         = "live"       // unfinished rows, oldest first
	byEnd          = "end"        // finished rows, in order of finishing
)

func newTables(inPlace *bool) tables {
	var t tables
	t.plans = table.New(inPlace, func(p *Plan) string { return string(p.ID) },
		table.NewOrder(byDefault, func(p *Plan) table.Key { return only(p.Default, plain(p.ID)) }))
	t.budgets = table.New(inPlace, func(b *Budget) string { return string(b.ID) })
	t.organizations = table.New(inPlace, func(o *Organization) string { return string(o.ID()) },
		table.NewOrder(byPrefix, func(o *Organization) table.Key {
			return only(o.TenantPrefix != "", join(o.TenantPrefix, o.ID()))
		}))
	t.tenants = table.New(inPlace, func(t *tenantRow) string { return string(t.id) },
		table.NewOrder(byOrganization, func(t *tenantRow) table.Key {
			return only(t.organization != "", join(t.organization, t.id))
		}),
		table.NewOrder(byFold, func(t *tenantRow) table.Key {
			if lowerCase(t.id) {
				return table.Key{}
			}
			return join(cell.FoldID(string(t.id)), t.id)
		}))
	t.keys = table.New(inPlace, func(k *Key) string { return string(k.ID) },
		table.NewOrder(byTenant, func(k *Key) table.Key { return join(k.Tenant, k.ID) }),
		table.NewOrder(byHash, func(k *Key) table.Key { return plain(string(k.Hash[:])) }))
	t.cells = table.New(inPlace, func(c *Cell) string { return string(c.ID) })
	t.assignments = table.New(inPlace, func(h *homesRow) string { return string(h.tenant) },
		table.NewOrder(byCell, func(h *homesRow) table.Key { return join(h.lanes[0].cell, h.tenant) }),
		table.NewOrder(byBatchCell, func(h *homesRow) table.Key {
			batch := h.lanes[1].cell
			return only(batch != "" && batch != h.lanes[0].cell, join(batch, h.tenant))
		}))
	t.unplaced = table.New(inPlace, func(id *cell.TenantID) string { return string(*id) })
	t.decisions = table.New(inPlace, func(d *decisionRow) string { return string(d.tenant) },
		table.NewOrder(byAge, func(d *decisionRow) table.Key { return join(sortableUint(d.index), d.tenant) }))
	t.profiles = table.New(inPlace, func(p *packedProfile) string { return string(p.tenant) })
	t.agents = table.New(inPlace, func(a *Agent) string { return string(a.Name) },
		table.NewOrder(byCell, func(a *Agent) table.Key { return join(a.Cell, a.Name) }))
	t.tokens = table.New(inPlace, func(t *JoinToken) string { return string(t.Hash[:]) })
	t.migrations = table.New(inPlace, func(m *Migration) string { return string(m.ID) },
		table.NewOrder(byAge, func(m *Migration) table.Key { return plain(newest(m.Number)) }),
		table.NewOrder(byTenant, func(m *Migration) table.Key { return join(m.Tenant, newest(m.Number)) }),
		table.NewOrder(byLive, func(m *Migration) table.Key { return only(!m.Done(), plain(sortableUint(m.Number))) }),
		table.NewOrder(byEnd, func(m *Migration) table.Key { return only(m.Done(), plain(sortableUint(m.EndNumber))) }))
	t.deletions = newDeletions(inPlace)
	t.holds = newHolds(inPlace)
	t.abandonments = table.New(inPlace, func(a *abandonment) string { return string(a.cell) })
	t.auditLog = table.New(inPlace, func(b *auditBlock) string { return sortableUint(b.last) })
	return t
}

// fork forks the tables that a manifest changes once for each tenant.
func (t *tables) fork(inPlace *bool) {
	t.organizations.Fork(inPlace)
	t.tenants.Fork(inPlace)
	t.cells.Fork(inPlace)
	t.assignments.Fork(inPlace)
	t.unplaced.Fork(inPlace)
}

// sortableUint encodes n as a fixed-length key that sorts numerically.
func sortableUint(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }

// newest is sortableUint with the largest first.
func newest(n uint64) string { return sortableUint(^n) }

// only returns the key of a row that belongs in an index only under a condition.
func only(in bool, k table.Key) table.Key {
	if !in {
		return table.Key{}
	}
	return k
}

// plain returns a key without a group.
func plain[S ~string](id S) table.Key { return table.Key{ID: string(id)} }

func join[A, B ~string](group A, id B) table.Key {
	return table.Key{Group: string(group), ID: string(id)}
}

func firstOf[T any](rows iter.Seq[T]) (none T, ok bool) {
	for row := range rows {
		return row, true
	}
	return none, false
}
