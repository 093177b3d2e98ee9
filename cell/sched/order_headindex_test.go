package sched

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

func numberedOperations(n int) (names []cell.Operation) {
	for i := range n {
		names = append(names, cell.Operation(fmt.Sprintf("op%04d", i)))
	}
	return names
}

// TestHeadIndexAgreesWithAScan changes a wide lane at random, with concurrency keys, ranks
// and operations that no worker offers.
func TestHeadIndexAgreesWithAScan(t *testing.T) {
	all := numberedOperations(4 * headsScanned)
	offered := all[:3*headsScanned]
	d, r := newRig(t, nil, offered...), rand.New(rand.NewPCG(1, 2))
	var held []cell.JobID
	add := func() {
		it := Item{
			Lane: laneOf("p"), Operation: all[r.IntN(len(all))],
			Created: cell.Instant(1+r.IntN(999)) * second,
		}
		if r.IntN(3) == 0 {
			it.Keys = []cell.ConcurrencyKey{{Key: fmt.Sprint("k", r.IntN(5)), Max: 1}}
		}
		d.add(it)
	}
	for range 600 {
		add()
	}
	l, set := d.tenantOf("p").lanes[cell.ClassBatch.Index()], d.offers.sets[d.offer]
	for step := range 2000 {
		d.Advance(d.now + 1)
		switch r.IntN(5) {
		case 0:
			add()
		case 1:
			q := l.queues[r.IntN(len(l.queues))]
			d.ranks.setRank(q, headroom.Rank(r.IntN(int(headroom.Bulk)+1)))
		case 2:
			if len(held) > 0 {
				d.Drop(held[0])
				held = held[1:]
			}
		default:
			if g, ok := d.Next(d.ask(d.offer)); ok {
				held = append(held, g.Item.ID)
			}
			if step%2 == 0 {
				add()
			}
		}
		var faults violations
		l.checkHeads(&faults)
		if len(faults) > 0 {
			t.Fatalf("step %d: %v", step, faults)
		}
		var want *job
		for most := range headroom.Bulk + 1 {
			for _, q := range l.queues {
				if q.rank == most && q.operation.among(offered) {
					want = q.better(want)
				}
			}
			if got := l.best(first(1<<d.offer), set.operations, most); got != want {
				t.Fatalf("step %d: the index has %v, and a scan %v", step, got, want)
			}
		}
		if got := d.dispatcher.bestNamed(l, offered); got != want {
			t.Fatalf("step %d: a private worker gets %v, and a scan %v", step, got, want)
		}
	}
	if l.index == nil || len(l.queues) <= headsScanned {
		t.Errorf("the lane has only %d queues", len(l.queues))
	}
}

// BenchmarkWideOffer measures a job's cycle for one tenant with many operations.
func BenchmarkWideOffer(b *testing.B) {
	sizes := [][2]int{{3, 3}, {OperationsMax, 3}, {64, 64}, {OperationsMax, OperationsMax}}
	for _, size := range sizes {
		b.Run(fmt.Sprintf("offered=%d/queued=%d", size[0], size[1]), func(b *testing.B) {
			names := numberedOperations(size[0])
			d := newRig(b, nil, names...)
			for i := range 2 * size[1] {
				d.add(Item{Lane: laneOf("p"), Operation: names[i%size[1]]})
			}
			m := &benchScheduler{Scheduler: d.Scheduler, t: b, ask: d.ask(d.offer), seq: d.seq}
			for b.Loop() {
				m.turn()
			}
		})
	}
}
