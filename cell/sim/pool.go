package sim

import "time"

// pool holds the slots, which are numbered consecutively across worker groups.
type pool struct {
	slots []slot
	free  []timers // by worker group; all have time 0, so the lowest number is first
	busy  timers   // by the end of their attempts
}

type slot struct {
	timer // its id is the slot's number
	group int
}

func newPool(workers []Workers) pool {
	p := pool{free: make([]timers, len(workers))}
	for group, w := range workers {
		for range w.Slots {
			p.slots = append(p.slots, slot{timer{id: len(p.slots)}, group})
		}
	}
	for i, s := range p.slots {
		p.free[s.group].Push(&p.slots[i].timer)
	}
	return p
}

func (p *pool) idle() int { return len(p.slots) - len(p.busy.timerHeap) }

// take occupies the group's lowest free slot, which must exist, and returns its number.
func (p *pool) take(group int, r *Record, until time.Duration) int32 {
	t := p.free[group].pop()
	t.at, t.record = until, r
	p.busy.Push(t)
	return int32(t.id)
}

func (p *pool) release(number int32) {
	s := &p.slots[number]
	p.busy.Remove(&s.timer)
	s.at = 0
	p.free[s.group].Push(&s.timer)
}
