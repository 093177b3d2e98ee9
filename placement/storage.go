package placement

import (
	"cmp"
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// Space is an amount of memory and of disk space, in bytes.
type Space struct{ Memory, Disk int64 }

// backlogBytesMin is the size below which a backlog does not affect placement. Cells keep a reserve
// for small tenants.
const backlogBytesMin = 1 << 20

// Storage is a cell's latest report on its backlogs and allowances. Unlike a tested capacity, the
// allowances always apply.
type Storage struct {
	// ArrivalMax is the largest backlog that a tenant may bring to the cell.
	ArrivalMax Space
	// PinnedPoll is when a pinned worker last polled the cell, or 0. The report in which jobs stop
	// being unserved must also reveal the worker that ran them.
	PinnedPoll cell.Instant

	backlogs map[cell.TenantID]Space
	jobBytes map[cell.TenantID]int64
	unserved map[cell.TenantID]bool
}

// NearlyFull reports whether the cell has space for only the smallest backlogs. It is false for nil.
func (st *Storage) NearlyFull() bool {
	const memoryMin, diskMin = 8 << 20, 64 << 20
	return st != nil && (st.ArrivalMax.Memory < memoryMin || st.ArrivalMax.Disk < diskMin)
}

// SetBacklog records the size of a tenant's backlog in the cell.
func (st *Storage) SetBacklog(tenant cell.TenantID, size Space) {
	if max(size.Memory, size.Disk) < backlogBytesMin {
		return
	}
	if st.backlogs == nil {
		st.backlogs = map[cell.TenantID]Space{}
	}
	st.backlogs[tenant] = size
}

// SetJobBytes records the size of a tenant's unfinished jobs in the cell.
func (st *Storage) SetJobBytes(tenant cell.TenantID, size int64) {
	if size <= 0 {
		return
	}
	if st.jobBytes == nil {
		st.jobBytes = map[cell.TenantID]int64{}
	}
	st.jobBytes[tenant] = size
}

// SetUnserved records that no live worker can run some of a tenant's jobs. Leveling moves others
// instead, because the worker that those jobs wait for may be pinned to the cell.
func (st *Storage) SetUnserved(tenant cell.TenantID) {
	if st.unserved == nil {
		st.unserved = map[cell.TenantID]bool{}
	}
	st.unserved[tenant] = true
}

func (st *Storage) isUnserved(tenant cell.TenantID) bool { return st != nil && st.unserved[tenant] }

// bytesToCopy returns the size of a tenant's move. It prefers the cell's latest report to the
// tenant's profile, which covers only whole hours.
func (s *Snapshot) bytesToCopy(t *tenantState) int64 {
	if home := s.cell(t.Home); home != none && s.cells[home].Storage != nil {
		return cmp.Or(s.cells[home].Storage.jobBytes[t.ID], t.Bytes)
	}
	return t.Bytes
}

// backlogOf returns the backlog that a tenant would bring to another cell.
func (s *Snapshot) backlogOf(t *tenantState) Space {
	if home := s.cell(t.Home); home != none && s.cells[home].Storage != nil {
		return s.cells[home].Storage.backlogs[t.ID]
	}
	return Space{}
}

// storageShortage says why a tenant's backlog does not fit in a cell, or returns "". The tenants
// that are moving there count in full, although a part of them may have arrived.
func (s *Snapshot) storageShortage(t *tenantState, c *cellState) string {
	if c.Storage == nil || t.Home == "" || t.Home == c.ID {
		return ""
	}
	need, free := s.backlogOf(t), c.Storage.ArrivalMax
	if need == (Space{}) {
		return ""
	}

	for _, i := range c.tenants {
		if other := &s.tenants[i]; other.Home != c.ID && other.ID != t.ID {
			arriving := s.backlogOf(other)
			free.Memory -= arriving.Memory
			free.Disk -= arriving.Disk
		}
	}

	const format = "the tenant's backlog takes %s bytes of %s, and its share there would be %s"
	switch {
	case need.Disk > free.Disk:
		return fmt.Sprintf(format, formatInt(need.Disk), "disk space", formatInt(max(0, free.Disk)))
	case need.Memory > free.Memory:
		return fmt.Sprintf(format, formatInt(need.Memory), "memory", formatInt(max(0, free.Memory)))
	default:
		return ""
	}
}
