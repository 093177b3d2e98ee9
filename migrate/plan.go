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

// GateReplicas names the warning that the target has fewer replicas than the source or the pool.
const GateReplicas = "replicas"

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

	sim := newSimulator(in)
	p.Pause = sim.pause
	p.CopyTime = sim.copyTime

	for range planRounds {
		if sim.r.Done() {
			break
		}
		sim.round(&p)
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

	pl := &planner{r: &in.Record, o: &in.Observed, now: in.Now, cfg: in.Config}
	logs := pl.logsGate()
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
	sim := &simulator{r: in.Record, now: in.Now, since: in.Now, cfg: in.Config}
	commits := in.Observed.Source.CommitP50 + 2*in.Observed.Target.CommitP50
	sim.pause = commits + planRoundTrips + planControl

	for i, l := range sim.r.Lanes {
		real := in.Observed.Source.Lanes[i]
		sim.o.Source.Lanes[i] = LaneSeen{
			Known: true, Epoch: l.Epoch, Records: real.Records, Jobs: real.Jobs, Bytes: real.Bytes,
			Charged: real.Charged, Digest: [32]byte{1},
			// This window makes the baseline take BaselineMax: one partial window plus the full
			// ones.
			Health: Health{Window: in.Config.BaselineMax / (HealthWindows + 1)},
		}
		sim.copyTime += time.Duration(float64(real.Bytes) / float64(max(1,
			sim.r.Options.BytesPerSecond)) * float64(time.Second))
	}
	return sim
}

// round performs the next effects, and advances the clock if nothing changed.
func (sim *simulator) round(p *Plan) {
	for _, s := range []*CellSeen{&sim.o.Source, &sim.o.Target} {
		s.Reachable, s.At = true, sim.now
	}

	before, lanes := sim.r.Generation, [2][2]LaneSeen{sim.o.Source.Lanes, sim.o.Target.Lanes}
	until := sim.now.Add(time.Second)
	for _, e := range Next(sim.r, sim.o, sim.now, sim.cfg) {
		switch e := e.(type) {
		case Propose:
			sim.event(e.Event, p)
		case Wait:
			if e.Until > sim.now {
				until = e.Until
			}
		default:
			sim.do(e)
		}
	}

	if sim.r.Generation == before {
		sim.allow(p)
	}

	sameLanes := lanes == [2][2]LaneSeen{sim.o.Source.Lanes, sim.o.Target.Lanes}
	if sim.r.Generation == before && sameLanes {
		sim.now = until
	}
}

// allow simulates an operator who approves each manual switch immediately.
func (sim *simulator) allow(p *Plan) {
	if !sim.r.Options.Manual || (sim.r.State != Ready && sim.r.State != Ramping) {
		return
	}

	for _, c := range sim.r.Order {
		if l := sim.r.Lanes[c.Index()]; l.Phase == AtSource && !l.Allowed {
			allow := Event{
				Kind:    EventAllow,
				Attempt: sim.r.Attempt,
				Class:   c,
				Actor:   ActorControl,
				Time:    sim.now,
			}
			sim.event(allow, p)
			return
		}

		if sim.r.Lanes[c.Index()].Phase != Moved {
			return
		}
	}
}

func (sim *simulator) event(e Event, p *Plan) {
	was := sim.r
	switch {
	case e.Kind == EventActivate:
		sim.now = sim.now.Add(sim.pause)
	case e.Kind == EventPass && was.State == Seeding:
		sim.now = sim.now.Add(sim.copyTime)
	}

	e.Time = sim.now
	r, err := sim.r.Apply(e)
	if err != nil {
		return
	}

	sim.r = r
	if e.Kind == EventGates || e.Kind == EventProgress {
		return
	}

	undo := r.undo()
	if e.Kind == EventComplete { // this step is the whole rollback window, and not only its end
		undo = "reverse works until the window ends; later, wait until the old copy is wiped, and " +
			"start a migration in the other direction"
	}

	p.Steps = append(p.Steps, Step{
		State: was.State, Class: e.Class, Text: was.describe(&e), Undo: undo,
		Time: sim.now.Sub(sim.since),
	})
	sim.since = sim.now
}

// do applies an effect to the ideal cells.
func (sim *simulator) do(e Effect) {
	switch e := e.(type) {
	case Prove:
		sim.o.Cell(&sim.r, e.Cell).Proved = sim.r.Attempt
	case Stage:
		*sim.lane(sim.r.Target, e.Class) = LaneSeen{
			Known: true, Mode: cell.ModeStaged, Epoch: e.Epoch, Move: sim.r.Move(),
			Digest: [32]byte{1}, DigestDone: Whole,
		}
	case Track:
		l := sim.lane(e.Cell, e.Class)
		l.Tracked, l.LagKnown = !e.Off, !e.Off
	case Copy:
		from, to := sim.lane(e.From, e.Class), sim.lane(e.To, e.Class)
		to.Cursor = Cursor{Seeded: SeededAll, Change: from.Change}
		to.DigestChange, to.Records, to.Jobs, to.Bytes = from.Change, from.Records, from.Jobs, from.Bytes
		from.LagKnown = true
	case Digest:
		l := sim.lane(e.Cell, e.Class)
		l.DigestDone = Whole
	case Wipe:
		l := sim.lane(e.Cell, e.Class)
		l.Records, l.Charged, l.Submitted, l.Granted = 0, 0, 0, 0
	case SetMode:
		sim.setMode(e)
	case Propose, Look, Wait: // no effect on the cells
	case Seal: // a plan loses no cell
	}
}

func (sim *simulator) setMode(mode SetMode) {
	l := sim.lane(mode.Cell, mode.Class)
	was := l.Mode
	l.Mode, l.Epoch, l.Move = mode.Mode, mode.Epoch, sim.r.Move()

	switch mode.Mode {
	case cell.ModeFenced:
		l.Fence = 1
	case cell.ModeOpen:
		l.Fence = 0
		if was == cell.ModeStaged {
			l.Tracked, l.LagKnown, l.Granted = true, true, sim.r.Options.CanaryJobs
		}
	case cell.ModeStandby:
		l.Cursor = Cursor{Seeded: SeededAll, Change: l.Change}
		l.Tracked = false
	case cell.ModeTombstone:
		l.Tracked = false
	case cell.ModeStaged:
	}
}

func (sim *simulator) lane(id cell.ID, c cell.Class) *LaneSeen {
	return &sim.o.Cell(&sim.r, id).Lanes[c.Index()]
}
