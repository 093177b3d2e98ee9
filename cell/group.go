package cell

import (
	"math/bits"
	"strconv"
	"strings"
)

// WorkerGroup is the group that a worker belongs to, from 1 to WorkerGroupsMax, or 0 for none. A
// tenant may be assigned a shuffle shard of groups (see TenantPolicy.Groups), so that a job that
// crashes or monopolizes workers affects only that shard.
type WorkerGroup uint8

// WorkerGroupsMax limits a cell's worker groups. Each takes one bit of TenantPolicy.Groups.
const WorkerGroupsMax = 64

// In reports whether workers of the group serve the given shuffle shard. Workers without a group
// serve tenants without a shard.
func (g WorkerGroup) In(shard uint64) bool {
	if g == 0 {
		return shard == 0
	}
	return shard>>(g-1)&1 == 1
}

// Bit returns the shuffle shard that contains only this group, or 0 for no group.
func (g WorkerGroup) Bit() uint64 {
	if g == 0 {
		return 0
	}
	return 1 << (g - 1)
}

// CheckWorkerGroup converts n to a worker group, where 0 is none. It returns a *[FieldError] if n
// is out of range.
func CheckWorkerGroup(field string, n int64) (WorkerGroup, error) {
	if n < 0 || n > WorkerGroupsMax {
		return 0, Invalidf(field,
			"give the number of one of the cell's worker groups, or 0 for none",
			"is %d, outside 0 to %d", n, WorkerGroupsMax)
	}
	return WorkerGroup(n), nil
}

// WorkerGroups returns the groups of a shuffle shard in ascending order.
func WorkerGroups(shard uint64) []WorkerGroup {
	groups := make([]WorkerGroup, 0, bits.OnesCount64(shard))
	for ; shard != 0; shard &= shard - 1 {
		groups = append(groups, WorkerGroup(bits.TrailingZeros64(shard)+1))
	}
	return groups
}

// FormatWorkerGroups formats the groups of a shuffle shard, such as "1, 4 and 7". It returns "" for
// none.
func FormatWorkerGroups(shard uint64) string {
	var b strings.Builder
	for groups := WorkerGroups(shard); len(groups) > 0; groups = groups[1:] {
		switch {
		case b.Len() == 0:
		case len(groups) == 1:
			b.WriteString(" and ")
		default:
			b.WriteString(", ")
		}
		b.WriteString(strconv.Itoa(int(groups[0])))
	}
	return b.String()
}
