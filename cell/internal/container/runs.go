package container

import (
	"fmt"
	"slices"
	"sort"
	"unsafe"
)

// runList implements [Sorted]. It stores items in runs of at most runMax, so only shifting the list
// of runs gets slower with size. It is not generic, because Go would compile it again for each item
// type in every package that can reach a lane.
type runList struct {
	runs  []*run // none is empty
	count int    // number of items
}

// run is a sequence of consecutive items.
type run struct {
	places []place
	head   int // index of the first occupied place
	count  int
}

// place is one item's slot. item is nil after removal.
type place struct {
	number uint64
	item   unsafe.Pointer
}

const (
	// runMax is the most places in a run. With the allocator's header they fill 4 KiB.
	runMax = 255
	// runSlack is the size up to which a run is never compacted.
	runSlack = 16
)

// find returns the index of the first run that reaches number.
func (l *runList) find(number uint64) int {
	// Most items are added at the end and removed from the front.
	if n := len(l.runs); n == 0 || l.runs[n-1].last() < number {
		return n
	}
	if l.runs[0].last() >= number {
		return 0
	}
	return sort.Search(len(l.runs), func(i int) bool { return l.runs[i].last() >= number })
}

// last returns the highest number that the run has had.
func (r *run) last() uint64 { return r.places[len(r.places)-1].number }

// find returns the index of the first place at or after number.
func (r *run) find(number uint64) int {
	if r.places[r.head].number == number {
		return r.head
	}
	return sort.Search(len(r.places), func(i int) bool { return r.places[i].number >= number })
}

func (l *runList) put(number uint64, item unsafe.Pointer) {
	l.count++
	p := place{number, item}
	i := l.find(number)
	if i == len(l.runs) {
		l.append(p)
		return
	}
	r := l.runs[i]
	at := r.find(number)
	if r.places[at].number != number {
		r.places = slices.Insert(r.places, at, p)
	} else {
		if r.places[at].item != nil {
			panic("container: duplicate number")
		}
		r.places[at] = p
	}
	r.head = min(r.head, at)
	r.count++
	if len(r.places) > runMax {
		l.split(i)
	}
}

func (l *runList) restart(number uint64, item unsafe.Pointer) {
	if len(l.runs) == 0 {
		l.put(number, item)
		return
	}
	r := l.runs[0]
	clear(r.places)
	*r = run{places: append(r.places[:0], place{number, item}), count: 1}
	l.runs, l.count = l.runs[:1], 1
}

// append adds an item at the end.
func (l *runList) append(p place) {
	n := len(l.runs)
	if n == 0 {
		l.runs = append(l.runs, &run{})
	} else if len(l.runs[n-1].places) >= runMax {
		l.runs = append(l.runs, &run{places: make([]place, 0, runMax)})
	}
	r := l.runs[len(l.runs)-1]
	r.places = append(r.places, p)
	r.count++
}

// split halves a run that is too long, and drops an empty half.
func (l *runList) split(i int) {
	places := l.runs[i].places
	var halves []*run
	for _, half := range [][]place{places[:len(places)/2], places[len(places)/2:]} {
		if r := runOf(half); r.count > 0 {
			halves = append(halves, r)
		}
	}
	l.runs = slices.Replace(l.runs, i, i+1, halves...)
}

// runOf returns a run of the occupied places.
func runOf(places []place) *run {
	r := &run{}
	for _, p := range places {
		if p.item != nil {
			r.places = append(r.places, p)
		}
	}
	r.count = len(r.places)
	return r
}

func (l *runList) take(number uint64) {
	i := l.find(number)
	at := 0
	if i < len(l.runs) {
		at = l.runs[i].find(number)
	}
	if i == len(l.runs) || l.runs[i].places[at].number != number || l.runs[i].places[at].item == nil {
		panic("container: no item has that number")
	}
	l.count--
	r := l.runs[i]
	r.places[at].item = nil
	r.count--
	if r.count == 0 {
		l.runs = slices.Delete(l.runs, i, i+1)
		return
	}
	for r.places[r.head].item == nil {
		r.head++
	}
	if len(r.places) > runSlack && 2*r.count < len(r.places) {
		l.runs[i] = runOf(r.places)
	}
}

func (l *runList) at(number uint64) unsafe.Pointer {
	if i := l.find(number); i < len(l.runs) {
		if p := l.runs[i].places[l.runs[i].find(number)]; p.number == number {
			return p.item
		}
	}
	return nil
}

func (l *runList) replace(number uint64, item unsafe.Pointer) {
	r := l.runs[l.find(number)]
	r.places[r.find(number)].item = item
}

func (l *runList) first() unsafe.Pointer {
	if len(l.runs) == 0 {
		return nil
	}
	return l.runs[0].places[l.runs[0].head].item
}

func (l *runList) next(number uint64) (uint64, unsafe.Pointer) {
	if number == ^uint64(0) {
		return 0, nil
	}
	for i := l.find(number + 1); i < len(l.runs); i++ { // ends within two more runs
		r := l.runs[i]
		for at := max(r.head, r.find(number+1)); at < len(r.places); at++ {
			if p := r.places[at]; p.item != nil {
				return p.number, p.item
			}
		}
	}
	return 0, nil
}

func (l *runList) before(number uint64) unsafe.Pointer {
	for i := min(l.find(number), len(l.runs)-1); i >= 0; i-- { // ends by the preceding run
		r := l.runs[i]
		for at := r.find(number) - 1; at >= r.head; at-- {
			if item := r.places[at].item; item != nil {
				return item
			}
		}
	}
	return nil
}

func (l *runList) behind(number uint64) int64 {
	if number == ^uint64(0) {
		return 0
	}
	n := 0
	for i := l.find(number + 1); i < len(l.runs); i++ {
		r := l.runs[i]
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

func (l *runList) all(yield func(uint64, unsafe.Pointer) bool) {
	for _, r := range l.runs {
		for _, p := range r.places[r.head:] {
			if p.item != nil && !yield(p.number, p.item) {
				return
			}
		}
	}
}

type cursor struct {
	runs []*run // the last one is the current one
	at   int    // the index of the last visited place
}

func (l *runList) cursorBefore(number uint64) cursor {
	if len(l.runs) == 0 {
		return cursor{}
	}
	i := min(l.find(number), len(l.runs)-1)
	return cursor{l.runs[:i+1], l.runs[i].find(number)}
}

func (c *cursor) previous() unsafe.Pointer {
	for len(c.runs) > 0 {
		r := c.runs[len(c.runs)-1]
		for c.at--; c.at >= r.head; c.at-- {
			if item := r.places[c.at].item; item != nil {
				return item
			}
		}
		c.runs = c.runs[:len(c.runs)-1]
		if len(c.runs) > 0 {
			c.at = len(c.runs[len(c.runs)-1].places)
		}
	}
	return nil
}

func (l *runList) check() error {
	items, last := 0, uint64(0)
	for i, r := range l.runs {
		count := 0
		for at, p := range r.places {
			if p.number <= last && (i > 0 || at > 0) {
				return fmt.Errorf("number %d is out of order", p.number)
			}
			last = p.number
			if p.item == nil {
				continue
			}
			count++
			if at < r.head {
				return fmt.Errorf("number %d is before the first", p.number)
			}
		}
		if count != r.count || count == 0 || r.places[r.head].item == nil || len(r.places) > runMax {
			return fmt.Errorf("run %d has %d items in %d places, but counts %d",
				i, count, len(r.places), r.count)
		}
		items += count
	}
	if items != l.count {
		return fmt.Errorf("%d items are counted as %d", items, l.count)
	}
	return nil
}
