package sched

import "github.com/fairlead/fairlead/cell"

// OperationWait describes a lane's waiting jobs of one operation.
type OperationWait struct {
	// Front and Longest are as in [Query.FrontWait] and [Query.LongestWait].
	Front, Longest cell.Wait
	Sidelined      int64
}

// OperationWait examines fewer jobs the more operations the lane has.
func (qy Query) OperationWait(id cell.Lane, name cell.Operation) (w OperationWait) {
	l, op := qy.s.findLane(id), qy.s.offers.operations[name]
	if t := qy.s.tenantOf(id.Tenant); t != nil && op != nil {
		if aside := qy.s.overflow.of(t, id.Class.Index()); aside != nil {
			for q := aside.queue(op); q != nil; q = q.sibling {
				w.Sidelined += int64(q.size)
			}
		}
	}
	if l == nil || op == nil {
		return w
	}

	var front, longest *job
	for q := l.queue(op); q != nil; q = q.sibling {
		depth := max(1, headsSeen/len(l.queues))
		heads := q.heads(depth)
		for _, head := range heads {
			front = longerWaiting(front, head)
			longest = longerWaiting(longest, head.group.longestWaiting(depth/len(heads)))
		}
	}

	if front != nil {
		qy.s.stats.waited(front, &w.Front)
		qy.s.stats.waited(longest, &w.Longest)
	}
	return w
}
