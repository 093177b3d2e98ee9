package change

// Figure is one of the numbers that describe a subject.
type Figure uint8

// The figures.
const (
	Slots    Figure = iota // that its jobs hold
	Arrivals               // jobs a second
	Run                    // seconds
	Failed                 // the fraction of its attempts
	Waiting                // jobs
	figureCount
)

// Unknown is the value of a figure that is not known or does not apply.
const Unknown = -1

// Figures holds a value for each Figure.
type Figures [figureCount]float32

// Set is a set of figures.
type Set uint8

// Has reports whether the set contains f.
func (s Set) Has(f Figure) bool { return s&(1<<f) != 0 }

func (s *Set) addIf(f Figure, condition bool) {
	if condition {
		*s |= 1 << f
	}
}

// Comparison is a subject's present beside its past.
type Comparison struct {
	Now, Usual Figures
	// Changed has the figures that differ by more than chance explains. An unknown usual figure is
	// compared with zero only if it is a sign of trouble, such as failures.
	Changed Set
	// New is set if the subject has only just appeared.
	New bool
}

func (c *Comparison) rose(f Figure) bool { return c.Changed.Has(f) && c.Now[f] > c.Usual[f] }

// dismissMix unmarks a run time that has had no effect on slots or backlogs. A tenant or a worker
// has a mix of operations, so its mean run time changes whenever the mix does.
func (c *Comparison) dismissMix(total *Comparison) {
	hasEffect := c.rose(Slots) || c.Changed.Has(Waiting) || total.Changed.Has(Waiting)
	if !hasEffect && c.Usual[Run] != Unknown {
		c.Changed &^= 1 << Run
	}
}

// size returns how much of a cell's work the change concerns, as a sum of fractions. A backlog and
// fewer slots count less than the rest, because the victims of an incident show them too.
func (c *Comparison) size(total *Comparison, capacity float32) float32 {
	const symptom, unchanged = 0.3, 0.001

	part := func(f Figure, whole float32) float32 {
		difference := c.Now[f] - max(0, c.Usual[f])
		switch {
		case !c.Changed.Has(f):
			return 0
		case difference < 0 && f != Arrivals:
			difference *= symptom
		}
		return min(1, max(difference, -difference)/max(whole, c.Now[f], c.Usual[f]))
	}
	whole := func(f Figure) float32 { return max(total.Now[f], total.Usual[f], 1e-3) }

	// The root lets a small operation that fails entirely outrank a mild change of a large one.
	share := min(1, max(c.Now[Slots]/whole(Slots), c.Now[Arrivals]/whole(Arrivals)))
	health := sqrt(max(share, 0.01)) * (part(Run, 0) + part(Failed, 1))

	return part(Slots, capacity) + part(Arrivals, whole(Arrivals)) + health +
		symptom*part(Waiting, whole(Waiting)+capacity) + unchanged*share
}
