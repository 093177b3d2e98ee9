package cellserver

import (
	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// jobWaitTo returns the parts of a wait as the API shows them, and nil for none.
func jobWaitTo(parts cell.WaitParts) *fairleadv1.JobWait {
	total := parts.Total()
	if total == 0 {
		return nil
	}
	m := &fairleadv1.JobWait{Total: durationTo(total)}
	for p, d := range parts {
		if d > 0 {
			part := &fairleadv1.JobWaitPart{Name: cell.WaitPart(p).String(), Time: durationTo(d)}
			m.Parts = append(m.Parts, part)
		}
	}
	return m
}

// explainedWaitTo is jobWaitTo with the neighbours' names, if the caller is an operator.
func explainedWaitTo(w cell.Wait, caller cell.Caller) *fairleadv1.JobWait {
	m := jobWaitTo(w.Parts)
	if m == nil || !caller.May(cell.PermissionOperate) && !caller.May(cell.PermissionAdmin) {
		return m
	}
	for _, n := range w.Neighbours {
		if n.Tenant != "" {
			part := &fairleadv1.JobWaitPart{Name: string(n.Tenant), Time: durationTo(n.Time)}
			m.Neighbours = append(m.Neighbours, part)
		}
	}
	return m
}
