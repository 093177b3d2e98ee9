package flight

import (
	"encoding/binary"
	"math/bits"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// An event is stored as its kind, a mask of the numbers below that are not zero, those numbers, its
// source if the block has not had it yet, and its concurrency keys. New numbers go at the end:
// older readers skip them. The first seven are the most frequent, and fit in a mask of one byte.
const (
	numberSource = iota // index among the block's sources, as a delta from the previous event
	numberJob           // difference to the event before
	numberFlags
	numberReady
	numberRan
	numberResult // outcome and state
	numberAmount
	numberIndex // difference to the event before
	numberAt    // difference to the event before
	numberCost  // difference to the run time, which it usually equals
	numberDeadline
	numberKeys
	numberExpected // difference to the arrival before
	numberOverhead // difference to the arrival before
	numberOptions  // those of cell.Scheduling, in their order

	numbers = numberOptions + optionsMax
)

// budgetsOfNext is a kind of event that older readers skip. Its only key holds the Budgets of the
// next event.
const budgetsOfNext Kind = 100

// optionsMax is the count of numbers reserved for options.
const optionsMax = 8

// Builder packs events into blocks. The zero value is positioned at the start of a log.
type Builder struct {
	from, to Position
	bytes    []byte
	sources  map[Source]int64 // from 1 on; 0 is no source
	last     struct {
		Position
		source Source
		place  int64
		job    uint64

		expected, overhead int64
	}
}

// Reset drops the events so far, and begins a block after p.
func (b *Builder) Reset(p Position) {
	*b = Builder{from: p, to: p, bytes: b.bytes[:0], sources: b.sources}
	b.last.Position = p
	clear(b.sources)
}

// Advance extends the block up to p, where the next events happen.
func (b *Builder) Advance(p Position) { b.to = p }

// Position returns where the block ends.
func (b *Builder) Position() Position { return b.to }

// Len returns how many bytes the events take.
func (b *Builder) Len() int { return len(b.bytes) }

// Empty reports whether the block has no events and covers no log entry.
func (b *Builder) Empty() bool { return len(b.bytes) == 0 && b.from.Index == b.to.Index }

// Add appends an event at the builder's position, ignoring the event's own. It does not retain e.
func (b *Builder) Add(e *Event) {
	if e.Budgets != "" {
		named := Event{
			Kind: budgetsOfNext, Source: e.Source, Job: e.Job,
			Keys: []cell.ConcurrencyKey{{Key: string(e.Budgets)}},
		}
		b.Add(&named)
	}

	place, known := b.placeOf(&e.Source)
	ran := int64(e.Ran / time.Microsecond)
	n := [numbers]int64{
		numberSource:   place - b.last.place,
		numberJob:      int64(e.Job - b.last.job),
		numberFlags:    int64(e.Flags),
		numberReady:    int64(e.Ready / time.Microsecond),
		numberRan:      ran,
		numberResult:   int64(e.Outcome)<<8 | int64(e.State),
		numberAmount:   e.Amount,
		numberIndex:    int64(b.to.Index - b.last.Index),
		numberAt:       int64(b.to.At - b.last.At),
		numberCost:     int64(e.Cost) - ran,
		numberDeadline: int64(e.Deadline / time.Microsecond),
		numberKeys:     int64(len(e.Keys)),
	}
	if e.Kind == Arrival {
		n[numberExpected], b.last.expected = int64(e.Expected)-b.last.expected, int64(e.Expected)
		n[numberOverhead], b.last.overhead = e.Overhead-b.last.overhead, e.Overhead
	}

	for i, o := range e.Options() {
		if o.Number != nil {
			n[numberOptions+i] = int64(*o.Number)
		} else if *o.Flag {
			n[numberOptions+i] = 1
		}
	}

	b.last.Position, b.last.place, b.last.job = b.to, place, e.Job
	var mask uint64
	for i, v := range &n {
		if v != 0 {
			mask |= 1 << i
		}
	}

	out := binary.AppendUvarint(append(b.bytes, byte(e.Kind)), mask)
	for ; mask != 0; mask &= mask - 1 {
		out = binary.AppendVarint(out, n[bits.TrailingZeros64(mask)])
	}

	if !known {
		out = appendText(append(out, byte(e.Lane.Class)), string(e.Lane.Tenant))
		out = appendText(appendText(out, string(e.Organization)), string(e.Operation))
	}

	for _, k := range e.Keys {
		out = binary.AppendVarint(appendText(out, k.Key), k.Max)
	}
	b.bytes = out
}

func (b *Builder) placeOf(s *Source) (place int64, known bool) {
	if *s == b.last.source {
		return b.last.place, true
	}

	b.last.source = *s
	place, known = b.sources[*s]
	if !known {
		if b.sources == nil {
			b.sources = map[Source]int64{}
		}
		place = int64(len(b.sources)) + 1
		b.sources[*s] = place
	}
	return place, known
}

// Seal returns the block, and begins the next.
func (b *Builder) Seal() Block {
	block := Block{From: b.from, To: b.to, Bytes: make([]byte, HeaderBytes+len(b.bytes))}
	copy(block.Bytes[HeaderBytes:], b.bytes)
	block.writeHeader()

	block.sources = make([]Source, len(b.sources))
	for s, place := range b.sources { // order-free: each has its own place
		block.sources[place-1] = s
	}

	b.Reset(b.to)
	return block
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
