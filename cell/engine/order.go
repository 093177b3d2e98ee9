package engine

import (
	"slices"
	"sort"
)

// order has things by a number. It keeps them in runs of at most runMax, so that nothing that is done to it takes longer the more it has, but for moving
// the runs' own places: a lane may have millions of jobs, and everybody waits while one of them comes or goes.
type order[T any] struct {
	runs  []*run[T] // each with something in it
	count int       // things
}

// run is some things that follow each other.
type run[T any] struct {
	places []place[T]
	head   int // the first place that has something
	count  int
}

// place is one thing's; item is nil once it was taken out.
type place[T any] struct {
	number uint64
	item   *T
}

const (
	// runMax is how many places a run has at most: with the allocator's header they fill 4 KiB.
	runMax = 255
	// runSlack is how many places of a run are never worth making it anew, however few have something.
	runSlack = 16
)

// len returns how many things there are.
func (o *order[T]) len() int { return o.count }

// find returns the index of the first run that goes up to the number or above.
func (o *order[T]) find(number uint64) int {
	// Things mostly come last and go first.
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

// find returns the index of the first place numbered so or above.
func (r *run[T]) find(number uint64) int {
	if r.places[r.head].number == number {
		return r.head
	}
	return sort.Search(len(r.places), func(i int) bool { return r.places[i].number >= number })
}

// put puts a thing in at its number, which is that of no other.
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
	if r.count++; len(r.places) > runMax {
		o.split(i)
	}
}

// append puts a thing behind all others.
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

// split makes two of a run that is too long, and none of a half that has nothing.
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

// runOf returns a run of those places that have something.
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

// take takes out the thing of a number, which there is.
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
	if r.count--; r.count == 0 {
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

// at returns the thing of a number, and nil when there is none.
func (o *order[T]) at(number uint64) *T {
	if i := o.find(number); i < len(o.runs) {
		if p := o.runs[i].places[o.runs[i].find(number)]; p.number == number {
			return p.item
		}
	}
	return nil
}

// first returns the thing of the lowest number, and nil when there is none.
func (o *order[T]) first() *T {
	if len(o.runs) == 0 {
		return nil
	}
	return o.runs[0].places[o.runs[0].head].item
}

// after returns the first thing numbered above, and nil when there is none.
func (o *order[T]) after(number uint64) *T {
	_, item := o.next(number)
	return item
}

// next is after, and returns the thing's number too.
func (o *order[T]) next(number uint64) (uint64, *T) {
	if number == ^uint64(0) {
		return 0, nil
	}
	for i := o.find(number + 1); i < len(o.runs); i++ { // the next run but one at most
		r := o.runs[i]
		for at := max(r.head, r.find(number+1)); at < len(r.places); at++ {
			if p := r.places[at]; p.item != nil {
				return p.number, p.item
			}
		}
	}
	return 0, nil
}

// before returns the last thing numbered below, and nil when there is none.
func (o *order[T]) before(number uint64) *T {
	for i := min(o.find(number), len(o.runs)-1); i >= 0; i-- { // the run before the last at least
		r := o.runs[i]
		for at := r.find(number) - 1; at >= r.head; at-- {
			if item := r.places[at].item; item != nil {
				return item
			}
		}
	}
	return nil
}

// behind returns how many things are numbered above.
func (o *order[T]) behind(number uint64) int64 {
	if number == ^uint64(0) {
		return 0
	}
	n := 0
	for i := o.find(number + 1); i < len(o.runs); i++ {
		r := o.runs[i]
		if n += r.count; r.places[0].number > number {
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

// all calls yield for every thing with its number, until it returns false.
func (o *order[T]) all(yield func(uint64, *T) bool) {
	for _, r := range o.runs {
		for _, p := range r.places[r.head:] {
			if p.item != nil && !yield(p.number, p.item) {
				return
			}
		}
	}
}
