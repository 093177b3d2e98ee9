package drr_test

import "github.com/fairlead/fairlead/cell/sched/drr"

// queue drives set 0 of a Ring with a FIFO of items per flow. A flow is created on first use, with
// a weight of one.
type queue struct {
	ring  *drr.Ring[*backlog]
	flows map[string]*drr.Flow[*backlog]
}

type backlog struct{ items []queuedItem }

type queuedItem struct {
	name string
	cost int64
}

func newQueue(cfg drr.Config) (*queue, error) {
	r, err := drr.New[*backlog](cfg)
	if err != nil {
		return nil, err
	}
	return &queue{ring: r, flows: map[string]*drr.Flow[*backlog]{}}, r.OpenSet(0)
}

func (q *queue) flow(name string) (f *drr.Flow[*backlog], err error) {
	f = q.flows[name]
	if f == nil {
		f, err = q.ring.NewFlow(&backlog{}, drr.WeightUnit)
		q.flows[name] = f
	}
	return f, err
}

func (q *queue) Push(flow, item string, cost int64) error {
	f, err := q.flow(flow)
	if err != nil {
		return err
	}
	f.Value.items = append(f.Value.items, queuedItem{item, cost})
	q.ring.Activate(f, 0)
	return nil
}

func (q *queue) Pop() (string, bool) {
	f, ok := q.ring.Next(0)
	if !ok {
		return "", false
	}
	it := f.Value.items[0]
	q.ring.Charge(f, 0, it.cost)
	f.Value.items = f.Value.items[1:]
	if len(f.Value.items) == 0 {
		q.ring.Deactivate(f, 0)
	}
	return it.name, true
}

func (q *queue) SetWeight(flow string, weight drr.Weight) error {
	f, err := q.flow(flow)
	if err != nil {
		return err
	}
	return q.ring.SetWeight(f, weight)
}

func (q *queue) Account(flow string) drr.Account {
	if f := q.flows[flow]; f != nil {
		return f.Account(0)
	}
	return drr.Account{Behind: drr.NoStanding}
}

func (q *queue) Waiting(flow string) int {
	if f := q.flows[flow]; f != nil {
		return len(f.Value.items)
	}
	return 0
}

// Remove drops a flow and returns how many items it had.
func (q *queue) Remove(flow string) int {
	n := q.Waiting(flow)
	q.ring.Remove(q.flows[flow])
	delete(q.flows, flow)
	return n
}

func (q *queue) Settle(flow string, delta int64) { q.ring.Settle(q.flows[flow], 0, delta) }
func (q *queue) Idle(time int64)                 { q.ring.Idle(0, time) }
func (q *queue) Round() int64                    { return q.ring.Round(0) }
