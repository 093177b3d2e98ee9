package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// reach advances a migration with ideal cells until is returns true.
func reach(t *testing.T, options Options, is func(*simulator) bool) *simulator {
	t.Helper()
	r := declared(t)
	r.Options = options
	w := newSimulator(PlanInput{
		Record: r, Config: Config{}.WithDefaults(), Now: cell.Instant(time.Hour),
	})
	for range planRounds {
		if is(w) {
			return w
		}
		w.round(&Plan{})
	}
	t.Fatalf("the migration is stuck in %s", w.r.State)
	return nil
}

func inState(s State) func(*simulator) bool {
	return func(w *simulator) bool { return w.r.State == s }
}

func inPhase(c cell.Class, p Phase) func(*simulator) bool {
	return func(w *simulator) bool { return w.r.Lanes[c.Index()].Phase == p }
}

func (sim *simulator) next() []Effect {
	sim.o.Source.At, sim.o.Target.At = sim.now, sim.now
	return Next(sim.r, sim.o, sim.now, sim.cfg)
}

// proposed returns the kind that is proposed, and why; 0 for none.
func proposed(effects []Effect) (Kind, string) {
	for _, e := range effects {
		if p, ok := e.(Propose); ok {
			return p.Event.Kind, p.Event.Why
		}
	}
	return 0, ""
}

func waits(effects []Effect) string {
	for _, e := range effects {
		if w, ok := e.(Wait); ok {
			return w.For
		}
	}
	return ""
}

func has(effects []Effect, want Effect) bool { return slices.Contains(effects, want) }

// Effects are compared with ==, except Propose, whose event has a slice.
func TestNextProposes(t *testing.T) {
	batch := cell.ClassBatch
	i := batch.Index()
	ready := func(w *simulator) bool {
		return w.r.State == Ramping && w.r.Lanes[i].Phase == AtSource
	}
	for name, c := range map[string]struct {
		at   func(*simulator) bool
		edit func(*simulator)
		kind Kind
		why  string // part of the event's reason, or of the wait's
	}{
		"a fence when all gates are passed": {ready, func(*simulator) {}, EventFence, ""},
		"no fence with a lag": {
			ready, func(w *simulator) { w.o.Source.Lanes[i].LagRecords = 1e6 }, EventGates, "",
		},
		"no fence with an unknown lag": {
			ready, func(w *simulator) { w.o.Source.Lanes[i].LagKnown = false }, EventGates, "",
		},
		"no fence without workers": {
			ready, func(w *simulator) { w.o.Source.Needed = []cell.Operation{"x"} }, EventGates, "",
		},
		"no fence with slow logs": {
			ready, func(w *simulator) { w.o.Target.CommitP99 = time.Minute }, EventGates, "",
		},
		"no fence against control's gates": {
			ready,
			func(w *simulator) { w.o.Gates = []Gate{{"capacity", Fail, "full"}} }, EventGates, "",
		},
		"no fence with an old policy": {
			ready, func(w *simulator) { w.o.Source.PolicyEpoch = 9 }, EventGates, "",
		},
		"no fence without a digest": {
			ready, func(w *simulator) { w.o.Target.Lanes[i].DigestDone = 999 }, EventGates, "",
		},
		"a hold after too many fences": {
			ready, func(w *simulator) { w.r.Lanes[i].Fences = 3 }, EventHold, HoldFences.marker(),
		},
		"a restart when changes are lost": {
			ready, func(w *simulator) { w.o.Source.Lanes[i].Broken = true },
			EventRestart, HoldBroken.marker(),
		},
		"a hold after too many restarts": {ready, func(w *simulator) {
			w.o.Source.Lanes[i].Broken, w.r.Retries = true, AttemptsMax
		}, EventHold, HoldAttempts.marker()},
		"a hold when a cell is down": {inState(Seeding), func(w *simulator) {
			w.o.Target.Reachable, w.o.Target.Since = false, w.now.Add(-time.Minute)
		}, EventHold, HoldUnreachable.marker()},
		"an end of that hold": {
			inState(Seeding), func(w *simulator) { w.r.Held = HoldUnreachable.Text("b") },
			EventResume, "",
		},
		"an operator's hold stays": {
			inState(Seeding), func(w *simulator) { w.r.Held = "operator" }, 0, "operator",
		},
		"a hold when it never catches up": {inState(CatchingUp), func(w *simulator) {
			w.o.Source.Lanes[i].LagTime, w.now = time.Minute, w.now.Add(time.Hour)
		}, EventHold, HoldLag.marker()},
		"a restart when digests differ": {inState(Shadowing), func(w *simulator) {
			w.o.Source.Lanes[i].DigestDone, w.o.Target.Lanes[i].DigestDone = Whole, Whole
			w.o.Target.Lanes[i].Digest[0]++
		}, EventRestart, HoldDigest.marker()},
		"an un-fence when it is held": {
			inPhase(batch, Fencing), func(w *simulator) { w.r.Held = "operator" },
			EventUnfence, "held",
		},
		"an un-fence when it takes long": {
			inPhase(batch, Fencing), func(w *simulator) { w.now = w.now.Add(3 * time.Second) },
			EventUnfence, "2s",
		},
		"an activation, although held": {
			inPhase(batch, Committed), opened("operator"), EventActivate, "",
		},
		"no moved class without a canary": {inPhase(batch, Observing), func(w *simulator) {
			w.o.Target.Lanes[i].Granted, w.r.GatesAt = 1, w.now
			w.do(SetMode{
				Cell: w.r.Source, Class: batch, Mode: cell.ModeStandby, Epoch: w.r.Lanes[i].Epoch,
			})
		}, 0, "monitored for 30s"},
		"a restart when digests of a copy differ": {inState(Shadowing), func(w *simulator) {
			w.o.Target.Lanes[i].Compared = Comparison{Known: true, Change: 7, From: [32]byte{1}}
			w.o.Target.Lanes[i].Cursor.Change++ // there is no common change
		}, EventRestart, HoldDigest.marker()},
		"a hold at a loss": {inPhase(batch, Observing), func(w *simulator) {
			w.o.Source.Lanes[i].Compared = Comparison{Known: true, Change: 7, From: [32]byte{1}}
			w.o.Source.Lanes[i].Cursor.Change++
		}, EventHold, HoldDigest.marker()},
		"a hold at a loss once cut over": {inState(CutOver), func(w *simulator) {
			w.o.Source.Lanes[i].Compared = Comparison{Known: true, Change: 7, To: [32]byte{1}}
			w.o.Source.Lanes[i].Cursor.Change++
		}, EventHold, HoldDigest.marker()},
		"no hold while it is the same": {inState(CutOver), func(w *simulator) {
			w.o.Source.Lanes[i].Compared = Comparison{
				Known: true, Change: 7, From: [32]byte{1}, To: [32]byte{1},
			}
			w.o.Source.Lanes[i].Cursor.Change++
		}, 0, "rollback window"},
		"a note of a breach": {
			inPhase(batch, Observing), idle(false), EventGates, "",
		},
		"a reverse after a lasting breach": {
			inPhase(batch, Observing), idle(true), EventReverse, GateGrants,
		},
		"the next when the window is over": {
			inState(CutOver), func(w *simulator) { w.now = w.now.Add(25 * time.Hour) },
			EventComplete, "window",
		},
		"nothing before": {
			inState(CutOver), func(*simulator) {}, 0, "rollback window",
		},
		"no end before all is wiped": {
			inState(Draining), func(w *simulator) { w.o.Source.Lanes[i].Records = 9 }, 0, "delay",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := reach(t, DefaultOptions(), c.at)
			w.now = w.now.Add(time.Millisecond)
			w.r.GatesAt = min(w.r.GatesAt, w.now.Add(-time.Minute))
			c.edit(w)
			kind, why := proposed(w.next())
			if kind == 0 {
				why = waits(w.next())
			}
			if kind != c.kind {
				t.Errorf("proposed %s, want %s; effects: %v", kind, c.kind, w.next())
			}
			if !strings.Contains(why, c.why) {
				t.Errorf("reason = %q, want it to contain %q", why, c.why)
			}
			if kind == 0 {
				return
			}
			for _, e := range w.next() { // every proposal is accepted
				if p, ok := e.(Propose); ok {
					if _, err := w.r.Apply(p.Event); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
}

// opened holds a migration whose target has opened its lane.
func opened(held string) func(*simulator) {
	return func(w *simulator) {
		l := &w.o.Target.Lanes[cell.ClassBatch.Index()]
		l.Mode, l.Epoch = cell.ModeOpen, w.r.Lanes[cell.ClassBatch.Index()].Epoch
		w.r.Held = held
	}
}

// idle makes the target grant no leases for a long time, and records since when.
func idle(known bool) func(*simulator) {
	return func(w *simulator) {
		w.now = w.now.Add(time.Minute)
		l := &w.o.Target.Lanes[cell.ClassBatch.Index()]
		l.Granted, l.Ready, w.o.Target.Slots = 0, 5, 10
		w.r.Gates = nil
		if known {
			w.r.Gates = []Gate{{GateGrants, Fail, "none"}}
			w.r.GatesAt = w.now.Add(-11 * time.Second)
		}
	}
}

// A separate attempt removes old data from the target. The lane is then staged above every observed
// epoch.
func TestNextClears(t *testing.T) {
	for name, left := range map[string]LaneSeen{
		"staged by another": {
			Known: true, Mode: cell.ModeStaged, Epoch: 7,
			Move: cell.Move{Migration: "old", Attempt: 3}, Records: 5,
		},
		"a full tombstone":    {Known: true, Mode: cell.ModeTombstone, Epoch: 7, Records: 5},
		"a charged tombstone": {Known: true, Mode: cell.ModeTombstone, Epoch: 7, Charged: 5},
		"open and charged":    {Known: true, Mode: cell.ModeOpen, Epoch: 7, Charged: 5},
		"open and never used": {Known: true, Mode: cell.ModeOpen, Epoch: 7},
		"fenced and forgotten": {
			Known: true, Mode: cell.ModeFenced, Epoch: 7,
			Move: cell.Move{Migration: "old", Attempt: 3},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := reach(t, DefaultOptions(), inState(Admitted))
			w.o.Target.Lanes[1] = left
			for range 100 {
				if w.r.State != Seeding {
					w.round(&Plan{})
				}
			}
			if w.r.State != Seeding {
				t.Fatalf("the migration is %s, want Seeding: %v", w.r.State, w.next())
			}
			l := w.o.Target.Lanes[1]
			if l.Epoch <= left.Epoch {
				t.Errorf("epoch = %d, want more than %d", l.Epoch, left.Epoch)
			}
			if l.Move != w.r.Move() {
				t.Errorf("move = %v, want %v", l.Move, w.r.Move())
			}
			if l.Records != 0 {
				t.Errorf("records = %v, want 0", l.Records)
			}
			if l.Charged != 0 {
				t.Errorf("charged = %v, want 0", l.Charged)
			}
			if clears := left.leftover(); clears != (w.r.Attempt == 3) {
				t.Errorf("attempt %d", w.r.Attempt)
			}
		})
	}
}

// In a manual migration, a class is fenced only on the operator's request.
func TestNextManual(t *testing.T) {
	o := DefaultOptions()
	o.Manual = true
	w := reach(t, o, inState(Ready))
	w.now = w.now.Add(time.Hour)
	w.o.Source.Lanes[0].DigestDone, w.o.Source.Lanes[1].DigestDone = Whole, Whole
	if kind, _ := proposed(w.next()); kind != 0 {
		t.Errorf("proposed %s, want nothing", kind)
	}
	if got := waits(w.next()); !strings.Contains(got, "operator") {
		t.Errorf("waits for %q, want an operator", got)
	}
}

// An abandoned switch is undone at the source even if the fence has not arrived, because it still
// might.
func TestNextKeepsHome(t *testing.T) {
	batch := cell.ClassBatch
	for _, came := range []bool{true, false} {
		w := reach(t, DefaultOptions(), inPhase(batch, Fencing))
		fence := w.r.Lanes[batch.Index()].Epoch
		if came {
			w.do(SetMode{Cell: w.r.Source, Class: batch, Mode: cell.ModeFenced, Epoch: fence})
		}
		var err error
		if w.r, err = w.r.Apply(Event{Kind: EventAbort, Attempt: 1, Time: w.now}); err != nil {
			t.Fatal(err)
		}
		want := (SetMode{Cell: w.r.Source, Class: batch, Mode: cell.ModeOpen, Epoch: fence + 1})
		if !has(w.next(), want) {
			t.Errorf("%v does not have %v", w.next(), want)
		}
		for range 50 {
			w.round(&Plan{})
		}
		if w.r.State != Aborted {
			t.Errorf("the migration is %s, want Aborted: %v", w.r.State, w.next())
		}
	}
}

// A lane that a delayed call has tracked for another migration is taken over and released.
func TestNextUntracks(t *testing.T) {
	w := reach(t, DefaultOptions(), inState(Ready))
	var err error
	if w.r, err = w.r.Apply(Event{Kind: EventAbort, Attempt: 1, Time: w.now}); err != nil {
		t.Fatal(err)
	}
	off := Track{Cell: w.r.Source, Class: cell.ClassBatch, Off: true}
	on := Track{Cell: w.r.Source, Class: cell.ClassBatch}
	if e := w.next(); !has(e, off) {
		t.Errorf("first effects = %v, want %v among them", e, off)
	}
	if e := w.next(); has(e, on) {
		t.Errorf("first effects = %v, want no %v", e, on)
	}
	w.now = w.now.Add(time.Minute)
	if e := w.next(); !has(e, off) {
		t.Errorf("later effects = %v, want %v among them", e, off)
	}
	if e := w.next(); !has(e, on) {
		t.Errorf("later effects = %v, want %v among them", e, on)
	}
}

// Classes move back in reverse order, and the target gives up each one's share before the next is
// fenced.
func TestNextReverses(t *testing.T) {
	first, second := cell.ClassInteractive, cell.ClassBatch
	w := reach(t, DefaultOptions(), inState(CutOver))
	var err error
	if w.r, err = w.r.Apply(Event{Kind: EventReverse, Attempt: 1, Time: w.now}); err != nil {
		t.Fatal(err)
	}
	for range 100 {
		gone := w.r.Lanes[first.Index()].Phase == Returned &&
			w.o.Target.Lanes[first.Index()].Mode == cell.ModeStandby
		if fenced := w.r.Lanes[second.Index()].Phase == ReverseFencing; fenced && !gone {
			t.Fatalf("%s is fenced while %s is %s at the target",
				second, first, w.o.Target.Lanes[first.Index()].Mode)
		}
		w.round(&Plan{})
	}
	if w.r.State != RolledBack {
		t.Fatalf("the migration is %s, want Aborted: %v", w.r.State, w.next())
	}
	for i := range w.r.Lanes {
		a, b := w.o.Source.Lanes[i], w.o.Target.Lanes[i]
		if a.Mode != cell.ModeOpen {
			t.Errorf("source's mode = %v, want %v", a.Mode, cell.ModeOpen)
		}
		if b.Mode != cell.ModeTombstone {
			t.Errorf("target's mode = %v, want %v", b.Mode, cell.ModeTombstone)
		}
		if b.Records != 0 {
			t.Errorf("target's records = %v, want 0", b.Records)
		}
	}
}

// After a restore, the control plane's epochs are far ahead of the cells'. A migration in any state
// still finishes.
func TestNextAfterRestore(t *testing.T) {
	const ahead = 1000
	batch := cell.ClassBatch
	for name, is := range map[string]func(*simulator) bool{
		"seeding": inState(Seeding), "ready": inState(Ready), "cut over": inState(CutOver),
		"committed": inPhase(batch, Committed),
		"observing": inPhase(batch, Observing), "committed and open": func(w *simulator) bool {
			return w.r.Lanes[batch.Index()].Phase == Committed &&
				w.o.Target.Lanes[batch.Index()].Mode == cell.ModeOpen
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := reach(t, DefaultOptions(), is)
			for i := range w.r.Lanes {
				w.r.Lanes[i].Epoch += ahead
			}
			for range 500 {
				w.round(&Plan{})
			}
			for i := range w.r.Lanes {
				l := w.o.Target.Lanes[i]
				if w.r.State != Released {
					t.Fatalf("state = %s, want %s; effects: %v", w.r.State, Released, w.next())
				}
				if l.Mode != cell.ModeOpen {
					t.Fatalf("mode = %v, want %v", l.Mode, cell.ModeOpen)
				}
				if l.Epoch != w.r.Lanes[i].Epoch {
					t.Fatalf("epoch = %v, want %v", l.Epoch, w.r.Lanes[i].Epoch)
				}
			}
		})
	}
}

// Every state has an effect or a reason to wait, even without observations.
func TestNextNeverSilent(t *testing.T) {
	for s := Declared; s <= RolledBack; s++ {
		for _, p := range phasesOf(s) {
			for _, q := range phasesOf(s) {
				r := at(t, s, p, q)
				effects := Next(r, Observed{}, 5000, Config{})
				if len(effects) == 0 {
					t.Errorf("nothing in %s, %s, %s", s, p, q)
				}
				n := 0
				for _, e := range effects {
					if _, ok := e.(Propose); ok {
						n++
					}
				}
				if n > 1 {
					t.Errorf("%s: got %d proposals, want at most 1", s, n)
				}
				next, undo := Explain(&r)
				if next == "" {
					t.Errorf("%s: the next step is empty, want a description", s)
				}
				if undo == "" {
					t.Errorf("%s: the way to undo is empty, want a description", s)
				}
			}
		}
	}
}

func TestPlan(t *testing.T) {
	in := PlanInput{Record: declared(t), Now: cell.Instant(time.Hour)}
	for _, s := range []*CellSeen{&in.Observed.Source, &in.Observed.Target} {
		s.Reachable = true
		s.At = in.Now
		s.CommitP50 = 2 * time.Millisecond
		s.CommitP99 = 9 * time.Millisecond
	}
	in.Observed.Gates = []Gate{{"capacity", Pass, "40 % of pool"}}
	for i := range in.Observed.Source.Lanes {
		in.Observed.Source.Lanes[i] = LaneSeen{
			Known: true, Epoch: 3, Jobs: 100_000, Records: 120_000, Bytes: 64 << 20,
		}
	}
	var b strings.Builder
	show := func(name string) {
		p := MakePlan(in)
		fmt.Fprintf(&b, "%s: %d jobs, %d bytes, copied in %s, a pause of %s\n",
			name, p.Jobs, p.Bytes, p.CopyTime, p.Pause)
		for _, g := range p.Gates {
			fmt.Fprintf(&b, "    %s %s: %s\n", g.Verdict, g.Name, g.Evidence)
		}
		for _, s := range p.Blockers {
			fmt.Fprintf(&b, "    blocked: %s\n", s)
		}
		for _, s := range p.Steps {
			class := ""
			if s.Class != 0 {
				class = " " + s.Class.String()
			}
			fmt.Fprintf(&b, "    %s%s, %s: %s\n        then %s\n",
				s.State, class, s.Time, s.Text, s.Undo)
		}
	}
	show("by itself")
	in.Record.Options.Manual = true
	in.Observed.Source.Needed = []cell.Operation{"invoice.export"}
	show("by hand, blocked")
	golden(t, "plan.txt", b.String())
}
