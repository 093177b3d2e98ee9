package measure

import (
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/change"
)

const (
	// TenantOperationsMax limits the operations in a tenant's statistics. Further ones count as
	// Other until an operation has been unused for a day.
	TenantOperationsMax = 16

	// tenantBudgetBytes is each tenant's contribution to the shared memory budget. It leaves part
	// of 1 KiB for allocator rounding.
	tenantBudgetBytes = 900
	// The bounds on a tenant's history. The upper one keeps packing it well below a millisecond.
	historyBytesLeast, historyBytesMost = 224, 16 << 10
	// cellHistoryBytes is more than the cell's own history can take, so it keeps all detail.
	cellHistoryBytes = 1 << 20
	// openSumsMax limits a tenant's sums that are not packed.
	openSumsMax = 1024

	// These are approximate record sizes, including index entries.
	tenantBytes, activityBytes, troubleBytes, missedBytes, nameBytes = 288, 320, 480, 80, 24
	recordBytes, flowBytes                                           = 64, 120
)

// tenant holds the statistics of a tenant that had jobs in the last day.
type tenant struct {
	id      cell.TenantID
	history history
	// operations has the name of operation i+1; empty where that number is free.
	operations []cell.Operation
	lanes      [2]lane
	plan       *plan
	rejected   *rejections    // nil without recent rejections
	record     *change.Record // nil before its first job
}

func (c *Cell) tenant(id cell.TenantID) *tenant {
	t := c.byID[id]
	if t == nil {
		t = &tenant{id: cell.TenantID(strings.Clone(string(id)))}
		t.history.at, t.plan = c.all.at, c.plan(c.source.Plan(id))
		for i := range t.lanes {
			t.lanes[i].period = c.period()
		}
		c.byID[t.id], c.tenants = t, append(c.tenants, t)
	}
	return t
}

// number returns an operation's number; 0 for none, and when the tenant has too many.
func (t *tenant) number(op cell.Operation) int {
	if op == "" {
		return 0
	}

	i := slices.Index(t.operations, op)
	if i >= 0 {
		return i + 1
	}
	if len(t.operations) < TenantOperationsMax {
		t.operations = append(t.operations, "")
	}

	i = slices.Index(t.operations, "")
	if i >= 0 {
		t.operations[i] = cell.Operation(strings.Clone(string(op)))
	} else {
		t.history.crowded = true
	}
	return i + 1
}

// row adds an event's sums to the histories of its tenant, its plan and the cell.
type row struct {
	tenant, plan, all *vector
	key               key
}

func (c *Cell) row(t *tenant, j Job) row {
	h := &t.history
	if (len(h.open) > 0 && h.at != c.all.at) || len(h.open) >= openSumsMax {
		h.cut()
		if len(h.closed) > 2*c.historyBytesMax { // no round came in time
			c.pack(t)
		}
	}
	h.at = c.all.at
	return row{
		&h.open, t.plan.sums(c.all.at), &c.all.open, rowOf(t.number(j.Operation), j.Lane.Class.Index()),
	}
}

func (r row) add(k key, n int64) {
	if n > 0 {
		r.tenant.add(r.key|k, n)
		r.all.add(r.key.withoutOperation()|k, n)
		r.plan.add(r.key.withoutOperation()|k, n)
	}
}

// pack tidies a tenant's history. If an operation found no number, those that the history no
// longer uses are freed.
func (c *Cell) pack(t *tenant) {
	t.history.close(c.all.at, c.historyBytesMax)
	if !t.history.crowded {
		return
	}
	t.history.crowded = false
	used := t.history.operationsUsed()
	for i := range t.operations {
		if used>>(i+1)&1 == 0 {
			t.operations[i] = ""
		}
	}
}

// bytes returns the approximate memory of a tenant's statistics.
func (t *tenant) bytes() int64 {
	n := tenantBytes + len(t.id) + t.history.bytes()
	if t.record != nil {
		n += recordBytes
	}

	for _, op := range t.operations {
		n += nameBytes + len(op)
	}

	for i := range t.lanes {
		if t.lanes[i].activity != nil {
			n += activityBytes
		}
		if x := t.lanes[i].lateness; x != nil {
			n += troubleBytes + cap(x.missed)*missedBytes
		}
	}
	return int64(n)
}

// fit adjusts the history limit to the memory that a round measured. All tenants have the same
// limit, so the largest lose detail first.
func (c *Cell) fit(bytes int64, largest int) {
	switch budget := int64(len(c.tenants))*tenantBudgetBytes + c.cfg.DetailBytes; {
	case bytes > budget:
		c.historyBytesMax = max(historyBytesLeast, min(c.historyBytesMax, largest)*7/8)
	case bytes < budget*15/16:
		c.historyBytesMax = min(historyBytesMost, c.historyBytesMax*17/16)
	}
}
