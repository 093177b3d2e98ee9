package sched

import "github.com/fairlead/fairlead/cell"

// This file divides the slots between the interactive class and the batch class, so that neither
// can starve the other.
//
// Each class has a nominal share. By default the shares are 3 to 2, which is 6 and 4 of 10 slots.
// While no interactive job waits, batch jobs may borrow all 10. When interactive jobs return, they
// go first at every free slot until their class has its 6 again.
//
// core_lending.go decides when a class lends. A class is given here by its cell.Class.Index, so the
// other class is 1 - class. The bulkhead of stalled operations is separate; see stall_limit.go.

// bulkheads splits the live slots between the classes. It only counts slots, and does not assign
// particular ones.
type bulkheads struct {
	cfg      [2]Bulkhead
	slots    int64    // live slots
	capacity int64    // live slots plus the workers' prefetch
	nominal  [2]int64 // each class's share of the slots
	used     [2]int64 // this cell's leases, by the class of their job
	away     [2]int64 // slots that run other cells' jobs, by class
}

// resize recomputes the nominal shares by the largest remainder method. By default, 8 slots divide
// into 4.8 and 3.2, which become 5 and 3.
func (b *bulkheads) resize(slots, capacity int64) {
	b.slots = slots
	b.capacity = capacity
	if slots == 0 {
		b.nominal = [2]int64{}
		return
	}

	parts := b.cfg[0].NominalParts + b.cfg[1].NominalParts
	interactive := slots * b.cfg[0].NominalParts / parts
	remainder := slots * b.cfg[0].NominalParts % parts

	// The larger remainder gets the leftover slot. Interactive wins a tie.
	if 2*remainder >= parts {
		interactive++
	}

	// Each class gets at least one slot. A single slot is the share of both.
	if slots > 1 {
		interactive = min(max(1, interactive), slots-1)
	}
	b.nominal = [2]int64{max(1, interactive), max(1, slots-interactive)}
}

// shareOf returns a class's nominal share of some of the slots, rounded up.
func (b *bulkheads) shareOf(class int, slots int64) int64 {
	return (b.nominal[class]*slots + b.slots - 1) / max(1, b.slots)
}

// lendable returns how much of a class's nominal share the other class may borrow.
func (b *bulkheads) lendable(class int) int64 {
	return b.nominal[class] * b.cfg[class].LendablePercent / 100
}

// lent returns how much of a class's nominal share the other class is using.
func (b *bulkheads) lent(class int) int64 {
	borrowed := b.used[1-class] - b.nominal[1-class]
	unused := b.nominal[class] - b.used[class]
	return max(0, min(borrowed, unused))
}

// limit returns how many leases a class may have. otherLends is set if the other class is lending
// its lendable slots at present.
func (b *bulkheads) limit(class int, otherLends bool) int64 {
	unlent := b.nominal[1-class]
	if otherLends {
		unlent -= b.lendable(1 - class)
	}

	// While any slot is not lent, the class may not use the prefetch beyond the slots either. A
	// worker could start a prefetched job in that slot before the job can be stopped.
	limit := b.capacity
	if unlent > 0 {
		limit = max(b.nominal[class], b.slots-unlent)
	}

	if percent := b.cfg[class].BorrowMaxPercent; percent < 100 {
		limit = min(limit, b.nominal[class]+b.slots*percent/100)
	}
	return limit
}

// taken returns the leases of a class in all cells that share the workers.
func (b *bulkheads) taken(class int) int64 { return b.used[class] + b.away[class] }

// mayTake reports whether a class may have another lease. otherLends is as for limit.
func (b *bulkheads) mayTake(class int, otherLends bool) bool {
	hasCapacity := b.used[0]+b.used[1] < b.capacity
	return hasCapacity && b.taken(class) < b.limit(class, otherLends)
}

// order returns the classes in dispatch order. A class below its nominal share goes before a
// borrower. Otherwise the one that uses the smaller part of its share is first, and interactive
// wins a tie.
func (b *bulkheads) order() [2]cell.Class {
	interactive := b.taken(0)
	batch := b.taken(1)
	interactiveBelowShare := interactive < b.nominal[0]
	batchBelowShare := batch < b.nominal[1]

	batchFirst := batchBelowShare
	if interactiveBelowShare == batchBelowShare {
		// This compares taken / nominal without dividing.
		batchFirst = batch*max(1, b.nominal[0]) < interactive*max(1, b.nominal[1])
	}

	if batchFirst {
		return [2]cell.Class{cell.ClassBatch, cell.ClassInteractive}
	}
	return [2]cell.Class{cell.ClassInteractive, cell.ClassBatch}
}
