package engine

import (
	"slices"
	"sort"
)

// order is a collection sorted by number. It stores items in runs of at most runMax, so only
// shifting the list of runs gets slower with size. This matters because a lane may have millions of
// jobs and every update blocks the whole cell.
type order[T any] struct {
	runs  []*run[T] // none is empty
	count int       // number of items
}

// run is a sequence of consecutive items.
type run[T any] struct {
	places []place[T]
	head   int // index of the first occupied place
	count  int
}

// place is one item's slot. item is nil after removal.
type place[T any] struct {
	number uint64
	item   *T
}

const (
	// runMax is the most places in a run. With the allocator's header they fill 4 KiB.
	runMax = 255
	// runSlack is the size up to which a run is never compacted.
	runSlack = 16
)

func (o *order[T]) len() int { return o.count }

// find returns the index of the first run that reaches number.
func (o *order[T]) find(number uint64) int {
	// Most items are added at the end and removed from the front.
	if n := len(o.runs); n == 0 || o.runs[n-1].last() < number {
		return n
	}
	if o.runs[0].last() >= number {
		return 0
	}
	return sort.Search(len(o.runs), func(i int) bool { return o.runs[i].last() >= number })
}

// last returns the highest number that the run has had.
func (r *run[T]) last() uint64 { return r.places[len(r.places)-1].number }

// find returns the index of the first place at or after number.
func (r *run[T]) find(number uint64) int {
	if r.places[r.head].number == number {
		return r.head
	}
	return sort.Search(len(r.places), func(i int) bool { return r.places[i].number >= number })
}

// put inserts an item. Its number must be unique.
func (o *order[T]) put(number uint64, item *T) {
	o.count++
	p := place[T]{number, item}
	i := o.find(number)
	if i == len(o.runs) {
		o.append(p)
		return
	}
	r := o.runs[i]
	at := r.find(number)
	if r.places[at].number != number {
		r.places = slices.Insert(r.places, at, p)
	} else {
		if r.places[at].item != nil {
			panic("engine: two things of one number")
		}
		r.places[at] = p
	}
	r.head = min(r.head, at)
	r.count++
	if len(r.places) > runMax {
		o.split(i)
	}
}

// restart makes an item the only one. It reuses the memory of the first run.
func (o *order[T]) restart(number uint64, item *T) {
	if len(o.runs) == 0 {
		o.put(number, item)
		return
	}
	r := o.runs[0]
	clear(r.places)
	*r = run[T]{places: append(r.places[:0], place[T]{number, item}), count: 1}
	o.runs, o.count = o.runs[:1], 1
}

// append adds an item at the end.
func (o *order[T]) append(p place[T]) {
	n := len(o.runs)
	if n == 0 {
		o.runs = append(o.runs, &run[T]{})
	} else if len(o.runs[n-1].places) >= runMax {
		o.runs = append(o.runs, &run[T]{places: make([]place[T], 0, runMax)})
	}
	r := o.runs[len(o.runs)-1]
	r.places = append(r.places, p)
	r.count++
}

// split halves a run that is too long, and drops an empty half.
func (o *order[T]) split(i int) {
	places := o.runs[i].places
	var halves []*run[T]
	for _, half := range [][]place[T]{places[:len(places)/2], places[len(places)/2:]} {
		if r := runOf(half); r.count > 0 {
			halves = append(halves, r)
		}
	}
	o.runs = slices.Replace(o.runs, i, i+1, halves...)
}

// runOf returns a run of the occupied places.
func runOf[T any](places []place[T]) *run[T] {
	r := &run[T]{}
	for _, p := range places {
		if p.item != nil {
			r.places = append(r.places, p)
		}
	}
	r.count = len(r.places)
	return r
}

// take removes the item with this number, which must exist.
func (o *order[T]) take(number uint64) {
	i := o.find(number)
	at := 0
	if i < len(o.runs) {
		at = o.runs[i].find(number)
	}
	if i == len(o.runs) || o.runs[i].places[at].number != number || o.runs[i].places[at].item == nil {
		panic("engine: nothing of that number is in order")
	}
	o.count--
	r := o.runs[i]
	r.places[at].item = nil
	r.count--
	if r.count == 0 {
		o.runs = slices.Delete(o.runs, i, i+1)
		return
	}
	for r.places[r.head].item == nil {
		r.head++
	}
	if len(r.places) > runSlack && 2*r.count < len(r.places) {
		o.runs[i] = runOf(r.places)
	}
}

// at returns the item with this number, or nil.
func (o *order[T]) at(number uint64) *T {
	if i := o.find(number); i < len(o.runs) {
		if p := o.runs[i].places[o.runs[i].find(number)]; p.number == number {
			return p.item
		}
	}
	return nil
}

// replace changes the item with this number, which must exist.
func (o *order[T]) replace(number uint64, item *T) {
	r := o.runs[o.find(number)]
	r.places[r.find(number)].item = item
}

// first returns the item with the lowest number, or nil.
func (o *order[T]) first() *T {
	if len(o.runs) == 0 {
		return nil
	}
	return o.runs[0].places[o.runs[0].head].item
}

// after returns the first item after number, or nil.
func (o *order[T]) after(number uint64) *T {
	_, item := o.next(number)
	return item
}

// next is like after but also returns the item's number.
func (o *order[T]) next(number uint64) (uint64, *T) {
	if number == ^uint64(0) {
		return 0, nil
	}
	for i := o.find(number + 1); i < len(o.runs); i++ { // ends within two more runs
		r := o.runs[i]
		for at := max(r.head, r.find(number+1)); at < len(r.places); at++ {
			if p := r.places[at]; p.item != nil {
				return p.number, p.item
			}
		}
	}
	return 0, nil
}

// before returns the last item before number, or nil.
func (o *order[T]) before(number uint64) *T {
	for i := min(o.find(number), len(o.runs)-1); i >= 0; i-- { // ends by the preceding run
		r := o.runs[i]
		for at := r.find(number) - 1; at >= r.head; at-- {
			if item := r.places[at].item; item != nil {
				return item
			}
		}
	}
	return nil
}

// behind returns the number of items after number.
func (o *order[T]) behind(number uint64) int64 {
	if number == ^uint64(0) {
		return 0
	}
	n := 0
	for i := o.find(number + 1); i < len(o.runs); i++ {
		r := o.runs[i]
		n += r.count
		if r.places[0].number > number {
			continue
		}
		for _, p := range r.places[:r.find(number+1)] {
			if p.item != nil {
				n--
			}
		}
	}
	return int64(n)
}

// all yields every item with its number, in order.
func (o *order[T]) all(yield func(uint64, *T) bool) {
	for _, r := range o.runs {
		for _, p := range r.places[r.head:] {
			if p.item != nil && !yield(p.number, p.item) {
				return
			}
		}
	}
}
