package engine

import (
	"math"

	"github.com/fairlead/fairlead/cell"
)

// carryoverBytes is the size of a Carryover without its text.
const carryoverBytes = 48

// Carryover is what an unfinished job keeps of its earlier attempts, besides its checkpoint.
type Carryover struct {
	// Cleared counts the strikes that checkpoints have removed.
	Cleared Strikes
	// Progress is the last that a handler reported. FractionMax is the highest with which an
	// attempt ended.
	Progress    cell.Progress
	FractionMax float64
}

// Bytes returns the size that c, which may be nil, counts against capacity.
func (c *Carryover) Bytes() int64 {
	if c == nil || *c == (Carryover{}) {
		return 0
	}
	return carryoverBytes + int64(len(c.Progress.Text))
}

// Carryover returns what the job keeps of its earlier attempts. It is zero once the job finishes.
func (p *Progress) Carryover() Carryover {
	if p.metering == nil || p.metering.carryover == nil {
		return Carryover{}
	}
	return *p.metering.carryover
}

func (p *Progress) carryoverBytes() int64 {
	if p.metering == nil {
		return 0
	}
	return p.metering.carryover.Bytes()
}

// setCarryover replaces the carryover of a job that has been touched, and updates its size.
func (s *State) setCarryover(j *Job, c Carryover) {
	if c == j.Carryover() {
		return
	}

	m := j.Metering()
	m.carryover = nil
	if c != (Carryover{}) {
		m.carryover = new(c)
	}

	s.count(j, -1)
	j.setMetering(m)
	s.count(j, 1)
}

// carryoverEnd encodes the carryover in a job's record.
func (p *Progress) carryoverEnd(w *wire) {
	m := p.Metering()
	w.carryover(&m.carryover)
	if w.reading {
		p.setMetering(m)
	}
}

// carryover encodes a value that may be nil.
func (w *wire) carryover(v **Carryover) {
	present := *v != nil
	w.bool(&present)
	if !present {
		return
	}
	if w.reading {
		*v = &Carryover{}
	}

	c := *v
	signed(w, &c.Cleared.Failures)
	signed(w, &c.Cleared.Crashes)
	w.fraction(&c.Progress.Fraction)
	text(w, &c.Progress.Text)
	w.fraction(&c.FractionMax)
}

func (w *wire) fraction(v *float64) {
	bits := math.Float64bits(*v)
	unsigned(w, &bits)
	if w.reading {
		*v = math.Float64frombits(bits)
		w.valid(*v >= 0 && *v <= 1, "a fraction is outside 0 to 1")
	}
}
