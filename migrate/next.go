package migrate

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// ActorControl is the actor of events that the control plane proposes on its own.
const ActorControl = "control"

// Next returns the effects to perform now. It depends only on the record and the observations, so
// it asks for the same effects after a crash or a lost or repeated call. It returns at least one
// effect, possibly a Wait, and at most one Propose.
//
// Stale observations are safe, because proposals rely only on facts that cannot change without a
// later generation of the record. A lane seen fenced at the record's epoch stays fenced and
// unchanged, and a lane that is being filled only advances.
func Next(r Record, o Observed, now cell.Instant, cfg Config) []Effect {
	d := &planner{inputs: inputs{r: &r, o: &o, now: now, cfg: cfg.WithDefaults()}}
	if r.Done() {
		return []Effect{Wait{For: "nothing: it has finished"}}
	}
	switch c, switching := r.switching(); {
	case r.Lost != "":
		d.afterLoss()
	case switching:
		d.switchClass(c)
	default:
		d.look()
		d.rest()
		d.progress()
	}
	return d.effects()
}

// switching returns the class that is or may be paused. There is at most one, and everything else
// waits for it.
func (r *Record) switching() (cell.Class, bool) {
	for _, c := range r.Order {
		if !r.Lanes[c.Index()].resting() {
			return c, true
		}
	}
	return 0, false
}

// inputs holds the arguments of one call of Next. Its methods, such as the gates, have no effects.
type inputs struct {
	r   *Record
	o   *Observed
	now cell.Instant
	cfg Config
}

// planner accumulates the results of one call of Next.
type planner struct {
	inputs
	out      []Effect
	proposal *Event
	wait     Wait
}

// rest plans the work while no class is being switched.
func (d *planner) rest() {
	for _, c := range d.r.Order {
		d.ensureOpen(c)
	}
	if d.r.State != Draining {
		d.standBy()
	}
	switch {
	case d.r.State == Aborting:
		d.aborting()
	case d.r.State == Reversing:
		d.reversing()
	case d.r.Held != "":
		d.held()
	case d.r.State == Draining:
		d.draining()
	case d.r.State == CutOver:
		d.cutOver()
	default:
		d.forward()
	}
}

func (d *planner) effects() []Effect {
	if d.proposal != nil {
		d.out = append(d.out, Propose{Event: *d.proposal})
	}
	if len(d.out) == 0 || d.wait.For != "" {
		if d.wait.For == "" {
			d.wait.For = "the cells"
		}
		d.out = append(d.out, d.wait)
	}
	return d.out
}

// do adds an effect, once.
func (d *planner) do(e Effect) {
	if !slices.Contains(d.out, e) {
		d.out = append(d.out, e)
	}
}

// propose proposes an event, unless another is proposed already.
func (d *planner) propose(e Event) {
	if d.proposal != nil {
		return
	}
	e.Attempt, e.Time, e.Actor = d.r.Attempt, d.now, ActorControl
	e.Why, e.Gates = Clip(e.Why), clipped(e.Gates)
	d.proposal = &e
}

// waitFor sets the reason for waiting. The first call wins.
func (d *planner) waitFor(until cell.Instant, what string) {
	if d.wait.For == "" {
		d.wait = Wait{Until: until, For: what}
	}
}

func (d *inputs) lane(c cell.Class) *Lane { return &d.r.Lanes[c.Index()] }

// seen returns what is known of a lane in a cell.
func (d *inputs) seen(id cell.ID, c cell.Class) *LaneSeen {
	return &d.o.Cell(d.r, id).Lanes[c.Index()]
}

// looked reports whether the cell has ever responded to this driver. Until then, a missing lane
// does not mean that the cell has none.
func (d *inputs) looked(id cell.ID) bool { return d.o.Cell(d.r, id).At != 0 }

func (d *inputs) ours(l *LaneSeen) bool { return l.Known && l.Move == d.r.Move() }

// ourMigration reports whether any attempt of the migration has last set the lane's mode.
func (d *inputs) ourMigration(l *LaneSeen) bool { return l.Known && l.Move.Migration == d.r.ID }

func (d *planner) look() {
	d.lookAt(d.r.Source)
	d.lookAt(d.r.Target)
}

func (d *planner) lookAt(id cell.ID) {
	every := d.cfg.LookEvery
	if d.o.Quiet && d.r.ownedBy(id) == 0 {
		every = QuietEvery
	}

	if s := d.o.Cell(d.r, id); s.At == 0 || !s.Reachable || d.now.Sub(s.At) >= every {
		d.do(Look{Cell: id})
	}
}

// progress proposes a progress checkpoint if nothing else is proposed.
func (d *planner) progress() {
	every := progressEvery
	if d.r.State >= CutOver {
		every *= restingProgress
	}
	p := d.o.Progress
	if p == nil || d.now.Sub(d.r.Progress.At) < every || p.At <= d.r.Progress.At {
		return
	}
	have := d.r.Progress
	have.At = p.At
	if have != *p {
		d.propose(Event{Kind: EventProgress, Progress: p})
	}
}

// restingProgress multiplies the checkpoint interval after the cutover.
const restingProgress = 30

// pass proposes e if no gate fails, and otherwise records the failing gates.
func (d *planner) pass(gates []Gate, e Event) {
	if failing(gates) != "" {
		d.waitAtGates(gates)
		d.keepGates(gates)
		return
	}
	e.Gates = gates
	d.propose(e)
}

// keepGates records the gates if the set of failing ones has changed, or a step has begun or
// ceased to fail.
func (d *planner) keepGates(gates []Gate) {
	same := sameFailures(gates, d.r.Gates) && showsFailingStep(gates) == showsFailingStep(d.r.Gates)
	if same || d.now.Sub(d.r.GatesAt) < progressEvery {
		return
	}
	d.propose(Event{Kind: EventGates, Gates: gates})
}

// failing describes the first failing gate, or returns "".
func failing(gates []Gate) string {
	for _, g := range gates {
		if g.Verdict == Fail {
			return fmt.Sprintf("the gate %s: %s", g.Name, g.Evidence)
		}
	}
	return ""
}

// sameFailures reports whether the same gates fail. A warning that a rollback must wait counts too,
// because nothing else records the gates after the cutover.
func sameFailures(a, b []Gate) bool {
	return slices.Equal(failures(a), failures(b)) &&
		slices.ContainsFunc(a, noRollback) == slices.ContainsFunc(b, noRollback)
}

func failures(gates []Gate) []string {
	var names []string
	for _, g := range gates {
		if g.Verdict == Fail {
			names = append(names, g.Name)
		}
	}
	slices.Sort(names)
	return names
}

func failed(gates []Gate, name string) bool {
	return slices.ContainsFunc(gates, func(g Gate) bool { return g.Name == name && g.Verdict == Fail })
}
