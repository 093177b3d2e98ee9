package sched

import "github.com/fairlead/fairlead/cell"

// OperationWait describes a lane's waiting jobs of one operation.
type OperationWait struct {
	// Front and Longest are as in [Query.FrontWait] and [Query.LongestWait].
	Front, Longest cell.Wait
	Sidelined      int64
	// Paced counts the jobs that need a shared, paced rate. Pace is how many of them their part
	// of it lets start in a second.
	Paced int64
	Pace  float64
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
		w.addPace(q)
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

// addPace errs on the high side. It takes one unit for each job, and the whole limit, because the
// cell's share follows its usage.
func (w *OperationWait) addPace(q *queue) {
	if q.claim == nil || q.size == 0 {
		return
	}
	b := q.claim.budget
	if !b.shared() || b.Limit.Per == 0 || b.Limit.Unpaced || b.settled {
		return
	}

	// Tenants take turns, so a large backlog does not take the part of a small one.
	queues := 0
	for _, claims := range b.claims {
		queues += len(claims)
	}
	part := max(float64(q.size)/float64(b.jobs), 1/float64(queues))

	w.Paced += int64(q.size)
	w.Pace += part * float64(b.Limit.Units) / b.Limit.Per.Seconds()
}
