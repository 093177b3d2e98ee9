package sched

import (
	"iter"

	"github.com/fairlead/fairlead/cell"
)

// queuesSeen bounds the queues that one question looks at.
const queuesSeen = 16

// Queues yields some operations that jobs of a lane wait for, with how many do. Under FIFO it
// yields only what stands aside.
func (s *Scheduler) Queues(id cell.Lane) iter.Seq2[cell.Operation, int64] {
	return func(yield func(cell.Operation, int64) bool) {
		for _, q := range s.someQueues(id) {
			if !yield(q.operation.name, int64(q.size)) {
				return
			}
		}
	}
}

// queuesWalked bounds the queues of a lane that are compared or summed: a tenant that makes up
// operations has as many as jobs.
const queuesWalked = 256

func (l *lane) walked() []*queue { return l.queues[:min(len(l.queues), queuesWalked)] }

func (s *Scheduler) someQueues(id cell.Lane) []*queue {
	t := s.tenantOf(id.Tenant)
	if t == nil || t.lanes[id.Class.Index()] == nil {
		return nil
	}
	queues := t.lanes[id.Class.Index()].queues
	return queues[:min(len(queues), queuesSeen)]
}

// Unoffered returns an operation that jobs of a lane wait for and no live worker offers, if there
// is one. strange says that all such look misspelt: no other tenant waits for them, and none is
// known to have run.
func (s *Scheduler) Unoffered(id cell.Lane) (name cell.Operation, strange bool) {
	for _, q := range s.someQueues(id) {
		op := q.operation
		if op.sets&s.offers.live != 0 {
			continue
		}
		last := len(op.queues) - 1
		shared := last > 1 || op.queues[0].lane.owner != op.queues[last].lane.owner
		if shared || op.runs.sum > 0 || s.Estimate(id.Tenant, op.name).Samples > 0 {
			return op.name, false
		}
		name = op.name
	}
	return name, name != ""
}
