package migrate

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// PlanInput holds the inputs of [MakePlan].
type PlanInput struct {
	Record   Record   // as New makes it
	Observed Observed // the real cells, with the control plane's gates
	Config   Config
	Now      cell.Instant
}

// Step is one step of a plan.
type Step struct {
	State State      // in which it is done
	Class cell.Class // 0 for steps of both
	Text  string
	Undo  string        // how it is undone once it is done
	Time  time.Duration // the expected duration
}

// Plan is the result of a dry run.
type Plan struct {
	Gates       []Gate
	Steps       []Step
	Blockers    []string // why it cannot be done now; empty when it can
	Jobs, Bytes int64
	CopyTime    time.Duration
	Pause       time.Duration // of a class, as predicted
}

// planRounds limits a plan's calls of Next. A normal migration needs about a hundred.
const planRounds = 2000

// MakePlan simulates a migration, using the real Apply and Next with ideal cells that start with
// the real cells' contents. Gates are evaluated on the real cells.
func MakePlan(in PlanInput) Plan {
	in.Config = in.Config.WithDefaults()
	p := Plan{Gates: planGates(in)}
	for _, g := range p.Gates {
		if g.Verdict == Fail {
			p.Blockers = append(p.Blockers, g.Name+": "+g.Evidence)
		}
	}
	for i := range in.Observed.Source.Lanes {
		l := &in.Observed.Source.Lanes[i]
		p.Jobs += l.Jobs
		p.Bytes += l.Bytes
	}
	w := newSimulator(in)
	p.Pause = w.pause
	p.CopyTime = w.copyTime
	for range planRounds {
		if w.r.Done() {
			break
		}
		w.round(&p)
	}
	return p
}

// planGates returns the gates that can be evaluated before the migration starts.
func planGates(in PlanInput) []Gate {
	var all []Gate
	for _, s := range []State{Declared, Admitted} {
		in.Record.State = s
		for _, g := range Gates(in.Record, in.Observed, in.Config) {
			if !slices.ContainsFunc(all, func(h Gate) bool { return h.Name == g.Name }) {
				all = append(all, g)
			}
		}
	}
	d := &planner{inputs: inputs{r: &in.Record, o: &in.Observed, now: in.Now, cfg: in.Config}}
	logs := d.logsGate()
	if logs.Verdict == Fail {
		logs.Verdict = Warn // it is checked again before each fence
	}
	return append(all, logs)
}

// simulator simulates the control plane and two cells that respond instantly and never fail.
type simulator struct {
	r     Record
	o     Observed
	now   cell.Instant
	since cell.Instant // of the last step
	cfg   Config
	// The only simulated delays.
	pause, copyTime time.Duration
}

// Estimates of the time that the network and the control plane's log add to a switch, on top of the
// cells' commits.
const (
	planRoundTrips = 20 * time.Millisecond
	planControl    = 20 * time.Millisecond
)

func newSimulator(in PlanInput) *simulator {
	w := &simulator{r: in.Record, now: in.Now, since: in.Now, cfg: in.Config}
	w.pause = in.Observed.Source.CommitP50 + 2*in.Observed.Target.CommitP50 + planRoundTrips + planControl
	for i, l := range w.r.Lanes {
		real := in.Observed.Source.Lanes[i]
		w.o.Source.Lanes[i] = LaneSeen{
			Known: true, Epoch: l.Epoch, Records: real.Records, Jobs: real.Jobs, Bytes: real.Bytes,
			Charged: real.Charged, Digest: [32]byte{1},
			// This window makes the baseline take BaselineMax: one partial window plus the full
			// ones.
			Health: Health{Window: in.Config.BaselineMax / (HealthWindows + 1)},
		}
		w.copyTime += time.Duration(float64(real.Bytes) / float64(max(1,
			w.r.Options.BytesPerSecond)) * float64(time.Second))
	}
	return w
}

// round performs the next effects, and advances the clock if nothing changed.
func (w *simulator) round(p *Plan) {
	for _, s := range []*CellSeen{&w.o.Source, &w.o.Target} {
		s.Reachable, s.At = true, w.now
	}
	before, lanes := w.r.Generation, [2][2]LaneSeen{w.o.Source.Lanes, w.o.Target.Lanes}
	until := w.now.Add(time.Second)
	for _, e := range Next(w.r, w.o, w.now, w.cfg) {
		switch e := e.(type) {
		case Propose:
			w.event(e.Event, p)
		case Wait:
			if e.Until > w.now {
				until = e.Until
			}
		default:
			w.do(e)
		}
	}
	if w.r.Generation == before {
		w.allow(p)
	}
	if w.r.Generation == before && lanes == [2][2]LaneSeen{w.o.Source.Lanes, w.o.Target.Lanes} {
		w.now = until
	}
}

// allow simulates an operator who approves each manual switch immediately.
func (w *simulator) allow(p *Plan) {
	if !w.r.Options.Manual || w.r.State != Ready && w.r.State != Ramping {
		return
	}
	for _, c := range w.r.Order {
		if l := w.r.Lanes[c.Index()]; l.Phase == AtSource && !l.Allowed {
			w.event(Event{Kind: EventAllow, Attempt: w.r.Attempt, Class: c, Actor: ActorControl, Time: w.now}, p)
			return
		}
		if w.r.Lanes[c.Index()].Phase != Moved {
			return
		}
	}
}

func (w *simulator) event(e Event, p *Plan) {
	was := w.r
	switch {
	case e.Kind == EventActivate:
		w.now = w.now.Add(w.pause)
	case e.Kind == EventPass && was.State == Seeding:
		w.now = w.now.Add(w.copyTime)
	}
	e.Time = w.now
	r, err := w.r.Apply(e)
	if err != nil {
		return
	}
	w.r = r
	if e.Kind == EventGates || e.Kind == EventProgress {
		return
	}
	p.Steps = append(p.Steps, Step{
		State: was.State, Class: e.Class, Text: was.describe(&e), Undo: r.undo(),
		Time: w.now.Sub(w.since),
	})
	w.since = w.now
}

// do applies an effect to the ideal cells.
func (w *simulator) do(e Effect) {
	switch e := e.(type) {
	case Prove:
		w.o.Cell(&w.r, e.Cell).Proved = w.r.Attempt
	case Stage:
		*w.lane(w.r.Target, e.Class) = LaneSeen{
			Known: true, Mode: cell.ModeStaged, Epoch: e.Epoch, Move: w.r.Move(), Digest: [32]byte{1},
			DigestDone: Whole,
		}
	case Track:
		l := w.lane(e.Cell, e.Class)
		l.Tracked, l.LagKnown = !e.Off, !e.Off
	case Copy:
		from, to := w.lane(e.From, e.Class), w.lane(e.To, e.Class)
		to.Cursor = Cursor{Seeded: SeededAll, Change: from.Change}
		to.DigestChange, to.Records, to.Jobs, to.Bytes = from.Change, from.Records, from.Jobs, from.Bytes
		from.LagKnown = true
	case Digest:
		l := w.lane(e.Cell, e.Class)
		l.DigestDone = Whole
	case Wipe:
		l := w.lane(e.Cell, e.Class)
		l.Records, l.Charged, l.Submitted, l.Granted = 0, 0, 0, 0
	case SetMode:
		w.setMode(e)
	case Propose, Look, Wait: // no effect on the cells
	case Seal: // a plan loses no cell
	}
}

func (w *simulator) setMode(e SetMode) {
	l := w.lane(e.Cell, e.Class)
	was := l.Mode
	l.Mode, l.Epoch, l.Move = e.Mode, e.Epoch, w.r.Move()
	switch e.Mode {
	case cell.ModeFenced:
		l.Fence = 1
	case cell.ModeOpen:
		l.Fence = 0
		if was == cell.ModeStaged {
			l.Tracked, l.LagKnown, l.Granted = true, true, w.r.Options.CanaryJobs
		}
	case cell.ModeStandby:
		l.Cursor = Cursor{Seeded: SeededAll, Change: l.Change}
		l.Tracked = false
	case cell.ModeTombstone:
		l.Tracked = false
	case cell.ModeStaged:
	}
}

func (w *simulator) lane(id cell.ID, c cell.Class) *LaneSeen {
	return &w.o.Cell(&w.r, id).Lanes[c.Index()]
}
