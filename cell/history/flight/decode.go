package flight

import (
	"encoding/binary"
	"math/bits"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Events calls visit for each event in order. The event is reused, so copy it to keep it. Events
// returns ErrDamaged if it cannot continue.
func (b Block) Events(visit func(*Event)) error {
	d := decoder{rest: b.Bytes[HeaderBytes:], sources: []Source{{}}, whole: b.sources}
	e := Event{Position: b.From}
	for len(d.rest) > 0 {
		d.next(&e)
		if d.damaged {
			return ErrDamaged
		}
		if e.Kind >= Arrival && e.Kind <= Woken {
			visit(&e)
		}

		e.Budgets = ""
		if e.Kind == budgetsOfNext && len(e.Keys) == 1 {
			e.Budgets = cell.Units(e.Keys[0].Key)
		}
	}
	return nil
}

type decoder struct {
	rest    []byte
	sources []Source
	whole   []Source // see Block.sources
	place   int64
	damaged bool

	expected, overhead int64 // of the last arrival
}

// next turns e into the event that follows it.
func (d *decoder) next(e *Event) {
	e.Kind = Kind(d.unsigned())
	var n [numbers]int64
	for mask := d.unsigned(); mask != 0; mask &= mask - 1 {
		if i, v := bits.TrailingZeros64(mask), d.signed(); i < numbers {
			n[i] = v
		}
	}

	if n[numberSource] != 0 {
		e.Source = d.source(n[numberSource])
	}

	e.Index += uint64(n[numberIndex])
	e.At += cell.Instant(n[numberAt])
	e.Job += uint64(n[numberJob])
	e.Flags, e.Amount = Flags(n[numberFlags]), n[numberAmount]
	e.Outcome, e.State = uint8(n[numberResult]>>8), uint8(n[numberResult])
	e.Ready = time.Duration(n[numberReady]) * time.Microsecond
	e.Deadline = time.Duration(n[numberDeadline]) * time.Microsecond
	e.Ran = time.Duration(n[numberRan]) * time.Microsecond
	e.Cost = cell.Cost(n[numberCost] + n[numberRan])
	e.Expected, e.Overhead = 0, 0

	if e.Kind == Arrival {
		d.expected, d.overhead = d.expected+n[numberExpected], d.overhead+n[numberOverhead]
		e.Expected, e.Overhead = cell.Cost(d.expected), d.overhead
	}

	for i, o := range e.Options() {
		if v := n[numberOptions+i]; o.Number != nil {
			*o.Number = int32(v)
		} else {
			*o.Flag = v != 0
		}
	}

	e.Keys = nil
	for left := n[numberKeys]; left > 0 && !d.damaged; left-- {
		e.Keys = append(e.Keys, cell.ConcurrencyKey{Key: d.text(), Max: d.signed()})
	}
}

func (d *decoder) source(step int64) Source {
	d.place += step
	if d.place < 0 || d.place > int64(len(d.sources)) {
		d.damaged = true
		return Source{}
	}
	if d.place == int64(len(d.sources)) {
		d.sources = append(d.sources, Source{
			Lane:         cell.Lane{Class: cell.Class(d.unsigned()), Tenant: cell.TenantID(d.text())},
			Organization: cell.OrganizationID(d.text()), Operation: cell.Operation(d.text()),
		})
		if d.place <= int64(len(d.whole)) {
			d.sources[d.place] = d.whole[d.place-1]
		}
	}
	return d.sources[d.place]
}

func (d *decoder) unsigned() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.damaged = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) signed() int64 {
	v := d.unsigned()
	return int64(v>>1) ^ -int64(v&1)
}

func (d *decoder) text() string {
	n := d.unsigned()
	if n > uint64(len(d.rest)) {
		d.damaged = true
		return ""
	}
	s := string(d.rest[:n])
	d.rest = d.rest[n:]
	return s
}
