package reconcile

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

const acme cell.TenantID = "acme"

// recoveryCluster is a control plane's state and three real cell state machines. Its methods take
// the steps that the control plane's leader and its mover take.
type recoveryCluster struct {
	t     *testing.T
	state *state.State
	cells map[cell.ID]*engine.State
	down  map[cell.ID]bool
	now   cell.Instant
	move  cell.Move
}

func newRecoveryCluster(t *testing.T) *recoveryCluster {
	t.Helper()
	c := &recoveryCluster{
		t: t, state: state.New(), cells: map[cell.ID]*engine.State{}, down: map[cell.ID]bool{},
		move: cell.Move{Migration: "mig-1", Attempt: 1},
	}
	c.commit(command.CreateCluster{ID: "test", Time: c.tick()})
	c.commit(command.SetFeatureLevel{Level: cell.LevelMin, Time: c.tick()})
	c.createCell("a")
	c.createCell("b")
	return c
}

func (c *recoveryCluster) tick() cell.Instant {
	c.now += 10
	return c.now
}

func (c *recoveryCluster) try(cmd command.Command) error {
	return c.state.Apply(c.state.Index()+1, cmd).Refused
}

func (c *recoveryCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *recoveryCluster) commit(cmd command.Command) {
	c.t.Helper()
	c.must(c.try(cmd))
}

func (c *recoveryCluster) createCell(id cell.ID) {
	c.t.Helper()
	name := command.AgentName(id)
	c.commit(command.RegisterAgent{Time: c.tick(), Agent: command.Agent{
		Name: name, Role: command.RoleCell, Cell: id, APIAddress: "host:1",
		FeatureLevelMax: cell.LevelMin, LogOpen: c.cells[id] != nil,
	}})
	c.commit(command.CreateCell{Cell: id, Kind: placement.KindPooled, Replicas: 1, Time: c.tick()})
	c.commit(command.SetCellVoters{
		Cell: id, Voters: []command.Replica{{Name: name}}, Generation: 1, Time: c.tick(),
	})
	if c.cells[id] == nil {
		var err error
		c.cells[id], err = engine.New(engine.DefaultLimits())
		c.must(err)
	}
}

func (c *recoveryCluster) apply(id cell.ID, f engine.Fact) error {
	s := c.cells[id]
	return s.Apply(s.Index()+1, &engine.Entry{
		Time: c.tick(), Facts: []engine.Fact{f},
	}).Results[0].Err
}

func (c *recoveryCluster) policy() tenancy.TenantPolicy {
	t, _ := c.state.View().Tenant(acme)
	return t.Policy
}

// createTenant opens acme in a cell, with one job in each lane.
func (c *recoveryCluster) createTenant(id cell.ID) {
	c.t.Helper()
	c.commit(command.CreateTenant{
		Tenant: acme, Time: c.tick(),
		Values: tenancy.TenantPolicy{Weight: cell.WeightDefault},
	})
	c.commit(command.Assign{Tenant: acme, Cell: id, Time: c.tick()})
	c.open(id, c.policy())
}

func (c *recoveryCluster) open(id cell.ID, p tenancy.TenantPolicy) {
	c.t.Helper()
	c.must(c.apply(id, &engine.PolicyFact{Policy: p}))
	for _, class := range cell.Classes() {
		job := cell.JobID{0: 1, 14: byte(c.now >> 8), 15: byte(c.now)}
		c.must(c.apply(id, &engine.SubmitFact{
			ID: job, Tenant: acme, Class: class, Spec: engine.Spec{
				Operation: "op", Content: (&engine.Parts{}).Pack(),
				Retry: engine.Retry{AttemptsMax: 1},
			},
		}))
	}
}

// erase closes acme in every cell that knows it, and wipes it if asked to.
func (c *recoveryCluster) erase(epoch cell.Epoch, wipe bool) {
	c.t.Helper()
	for id, s := range c.cells {
		if s.Tenant(acme) == nil {
			continue
		}
		c.must(c.apply(id, &engine.EraseFact{Tenant: acme, Epoch: epoch}))
		for _, class := range cell.Classes() {
			if wipe {
				c.must(c.apply(id, &engine.WipeFact{
					Lane: acmeLane(class), Move: engine.Erasure(), Max: 9,
				}))
			}
		}
	}
}

func acmeLane(class cell.Class) cell.Lane { return cell.Lane{Tenant: acme, Class: class} }

// migration returns the steps that move acme in the cells, batch first.
func (c *recoveryCluster) migration(from, to cell.ID) (steps []func()) {
	p := c.policy()
	mode := func(id cell.ID, class cell.Class, m cell.Mode, above cell.Epoch) func() {
		return func() {
			c.must(c.apply(id, &engine.ModeFact{
				Lane: acmeLane(class), Mode: m, Epoch: p.Epoch + above, Move: c.move,
			}))
		}
	}
	copyLane := func(class cell.Class) func() {
		return func() {
			l := acmeLane(class)
			at := c.cells[to].Lane(l).Cursor
			records, _, next, err := c.cells[from].Export(l, at, 1<<20, 100)
			c.must(err)
			c.must(c.apply(to, &engine.ImportFact{
				Lane: l, Move: c.move, Begin: at, End: next, Records: records.Bytes,
			}))
		}
	}
	order := migrate.DefaultOrder()
	for _, class := range order {
		steps = append(steps, func() {
			c.must(c.apply(to, &engine.StageFact{
				Lane: acmeLane(class), Policy: p, Move: c.move, Epoch: p.Epoch + 1,
			}))
			c.must(c.apply(from, &engine.TrackFact{Lane: acmeLane(class), Move: c.move}))
		}, copyLane(class))
	}
	for _, class := range order {
		steps = append(steps, mode(from, class, cell.ModeFenced, 1), copyLane(class),
			mode(to, class, cell.ModeOpen, 2), mode(from, class, cell.ModeStandby, 2))
	}
	for _, class := range order {
		steps = append(steps, mode(from, class, cell.ModeTombstone, 2), func() {
			c.must(c.apply(from, &engine.WipeFact{Lane: acmeLane(class), Move: c.move, Max: 9}))
		})
	}
	return steps
}

func (c *recoveryCluster) migrate(from, to cell.ID) {
	for _, step := range c.migration(from, to) {
		step()
	}
}

func (c *recoveryCluster) save() []byte {
	c.t.Helper()
	var b bytes.Buffer
	_, err := c.state.View().WriteTo(&b)
	c.must(err)
	return b.Bytes()
}

// restore restores a backup into the running control plane, or into a new one that knows nothing.
func (c *recoveryCluster) restore(backup []byte, running bool) {
	c.t.Helper()
	restored, err := state.Restore(bytes.NewReader(backup))
	c.must(err)
	if !running {
		c.state = state.New()
	}
	restored.Keep(c.state.View())
	restored.Pass(max(restored.Index(), c.state.Index()) + 1)
	c.state = restored
	c.commit(command.Restored{Time: c.tick()})
}

func (c *recoveryCluster) survey() (copies []Copy, answered []cell.ID, complete bool) {
	complete = true
	for _, id := range slices.Sorted(maps.Keys(c.cells)) {
		if record, ok := c.state.View().Cell(id); !ok || !record.Serves() {
			continue
		}
		if c.down[id] {
			complete = false
			continue
		}
		answered = append(answered, id)
		if t := c.cells[id].Tenant(acme); t != nil {
			x := Copy{Cell: id, PolicyEpoch: t.Policy.Epoch, DataKey: t.Policy.DataKey}
			for i, class := range cell.Classes() {
				l := t.Lane(class)
				jobs, _ := l.Live()
				x.Lanes[i] = LaneCopy{
					l.Mode, l.Erased(), l.Epoch, l.Move, l.Tracking(), jobs, l.Left(),
				}
			}
			copies = append(copies, x)
		}
	}
	return copies, answered, complete
}

// settle runs the recovery as far as it gets, and then sends acme's policy if that is released.
func (c *recoveryCluster) settle() {
	c.t.Helper()
	for range 20 {
		var err error // every state must survive a snapshot
		c.state, err = state.Restore(bytes.NewReader(c.save()))
		c.must(err)
		v := c.state.View()
		copies, answered, complete := c.survey()
		cmd := command.Recover{Generation: v.Recovery().Generation, Time: c.tick()}
		step := Recover(v, acme, copies, complete)
		switch raise := MissedRestores(v, acme, copies); {
		case raise > 0 && v.Recovery().Active:
			cmd.Raise = raise
		case step.Correction != nil:
			cmd.Corrections = []command.Correction{*step.Correction}
		case len(step.Repairs) > 0:
			for _, r := range step.Repairs {
				c.repair(r)
			}
		case step.Wait:
			return
		case complete && v.Recovery().Active:
			cmd.Finish, cmd.Answered = true, answered
		default:
			for _, id := range answered {
				if p, ok := v.PolicyIn(acme, id); ok && !v.Suspended(acme) {
					c.must(c.apply(id, &engine.PolicyFact{Policy: p}))
				}
			}
			return
		}
		c.commit(cmd)
	}
	c.t.Fatal("the recovery does not end")
}

func (c *recoveryCluster) repair(r Repair) {
	c.t.Helper()
	l := acmeLane(r.Class)
	open := &engine.ModeFact{Lane: l, Mode: cell.ModeOpen, Epoch: r.Epoch, Move: r.Move}
	switch r.Kind {
	case RepairMode:
		c.must(c.apply(r.Cell, &engine.ModeFact{
			Lane: l, Mode: r.Mode, Epoch: r.Epoch, Move: r.Move,
		}))
	case RepairWipe:
		c.must(c.apply(r.Cell, &engine.WipeFact{Lane: l, Move: r.Move, Max: 9}))
	case RepairUntrack:
		c.must(c.apply(r.Cell, &engine.TrackFact{Lane: l, Move: r.Move, Off: true}))
	case RepairSalvage:
		if c.apply(r.Cell, open) != nil {
			c.must(errors.Join(
				c.apply(r.Cell, &engine.WipeFact{Lane: l, Move: r.Move, Max: 9}),
				c.apply(r.Cell, &engine.StageFact{
					Lane: l, Policy: c.policy(), Move: r.Move, Epoch: r.Epoch - 1,
				}),
				c.apply(r.Cell, &engine.ImportFact{
					Lane: l, Move: r.Move, End: engine.Cursor{Seeded: engine.SeededAll},
				}),
				c.apply(r.Cell, open)))
		}
	}
}

// wantServed checks that each lane is open in its assigned cell and nowhere else, with the given
// number of jobs.
// Only the way back of a reversing migration may have records elsewhere.
func (c *recoveryCluster) wantServed(jobs int64) {
	c.t.Helper()
	v := c.state.View()
	m, moved := v.MigrationOf(acme)
	moving, homes := moved && !m.Done(), v.Homes(acme)
	if v.Recovery().Active || v.HoldsLen() > 0 || homes[0].Cell == "" ||
		moving != (homes[0].Cell != homes[1].Cell) {
		c.t.Fatalf("the recovery is %+v with %d holds, and the homes are %v",
			v.Recovery(), v.HoldsLen(), homes)
	}
	for _, a := range homes {
		for id, s := range c.cells {
			l, goesBack := s.Lane(a.Lane), moving && a.Lane.Class == m.Order[0]
			switch record, _ := v.Cell(id); {
			case id == a.Cell:
				if l.CheckLane(a.Epoch) != nil || l.Left() != jobs || l.Tracked != goesBack {
					c.t.Errorf("%v in its home %s is %v with %d records",
						a.Lane, id, l.Mode, l.Left())
				}
			case l == nil || record.Phase == placement.PhaseAbandoned:
			case goesBack:
				if l.Move != m.Move() || m.State != migrate.Reversing || l.Mode == cell.ModeOpen {
					c.t.Errorf("%v cannot return to %s, where it is %v", a.Lane, id, l.Mode)
				}
			case l.Mode != cell.ModeTombstone || l.Left() > 0:
				c.t.Errorf("%v is still %v in %s, with %d records", a.Lane, l.Mode, id, l.Left())
			}
		}
	}
}

// wantHeld checks the reason of acme's hold, and that its id cannot be taken.
func (c *recoveryCluster) wantHeld(reason command.HoldReason) {
	c.t.Helper()
	h, _ := c.state.View().Hold(acme)
	err := c.try(command.CreateTenant{Tenant: acme, Time: c.tick()})
	if h.Reason != reason || err == nil {
		c.t.Fatalf("the hold is %+v, want the reason %d; creating the tenant: %v", h, reason, err)
	}
	for _, id := range h.Cells {
		if l := c.cells[id].Lane(acmeLane(cell.ClassBatch)); l.Mode == cell.ModeOpen {
			c.t.Errorf("the held tenant is open in %s", id)
		}
	}
}

func (c *recoveryCluster) resolve(erase bool) {
	c.t.Helper()
	h, _ := c.state.View().Hold(acme)
	c.commit(command.ResolveHold{
		Tenant: command.CreateTenant{Tenant: acme, Time: c.tick()}, Reason: h.Reason, Delete: erase,
	})
	c.settle()
}

// The backup is from before the tenant, before the migration or during it. The cells are at any
// step.
func TestRecoveryAtEveryStepOfAMigration(t *testing.T) {
	for _, backupAge := range []string{
		"before the tenant", "before the migration", "during the migration",
	} {
		for _, down := range []cell.ID{"", "a", "b"} {
			for last := range 17 {
				t.Run(fmt.Sprint(backupAge, "/down ", down, "/step ", last), func(t *testing.T) {
					c := newRecoveryCluster(t)
					backups := map[string][]byte{"before the tenant": c.save()}
					c.createTenant("a")
					backups["before the migration"] = c.save()
					epoch := c.policy().Epoch
					c.commit(command.StartMigration{
						ID: c.move.Migration, Tenant: acme, Source: "a", Target: "b",
						Reason: "operator", Actor: "key_1", Options: migrate.DefaultOptions(),
						Order:  migrate.DefaultOrder(),
						Expect: [2]cell.Epoch{epoch, epoch}, Time: c.tick(),
					})
					backups["during the migration"] = c.save()
					for _, step := range c.migration("a", "b")[:last] {
						step()
					}
					// the second time, the cells have epochs of a restore that the backup lacks
					for range 2 {
						c.restore(backups[backupAge], false)
						c.down[down] = true
						c.settle()
						if c.state.View().Recovery().Active != (down != "") {
							t.Fatalf("the recovery is %+v", c.state.View().Recovery())
						}
						clear(c.down)
						c.settle()
						if backupAge == "before the tenant" {
							c.wantHeld(command.HoldUnknown)
							c.resolve(false)
						}
						c.wantServed(1)
					}
				})
			}
		}
	}
}

func TestRecoveryOfALaterCell(t *testing.T) {
	for _, running := range []bool{true, false} {
		c := newRecoveryCluster(t)
		c.createTenant("a")
		backup := c.save()
		c.createCell("c")
		c.migrate("a", "c")
		c.restore(backup, running)
		c.settle()
		if !running { // a new control plane does not know the cell
			c.wantHeld(command.HoldStranded)
			c.createCell("c")
			c.settle()
		}
		c.wantServed(1)
	}
}

func TestRecoveryWithALostCell(t *testing.T) {
	for last, jobs := range map[int]int64{6: 1, 7: 1, 12: 1, 16: 0} {
		c := newRecoveryCluster(t)
		c.createTenant("a")
		backup := c.save()
		for _, step := range c.migration("a", "b")[:last] {
			step()
		}
		c.restore(backup, true)
		c.down["b"] = true
		c.settle()
		err := c.try(command.CreateTenant{Tenant: "other", Time: c.tick()})
		if !errors.Is(err, state.ErrRecovering) {
			t.Errorf("creating a tenant while a cell has not answered: %v", err)
		}
		c.commit(command.AbandonCell{Cell: "b", Time: c.tick()})
		c.settle()
		c.wantHeld(command.HoldStranded)
		c.resolve(false)
		c.wantServed(jobs)
	}
}

func TestRecoveryKeepsADeletedTenantDeleted(t *testing.T) {
	for _, running := range []bool{true, false} {
		for _, successorIn := range []cell.ID{"", "a", "b"} {
			c := newRecoveryCluster(t)
			c.createTenant("a")
			before := c.save()
			c.commit(command.DeleteTenant{Tenant: acme, Time: c.tick()})
			during := c.save()
			d, _ := c.state.View().Deletion(acme)
			c.erase(d.Epoch, successorIn != "")
			if successorIn != "" {
				for _, e := range d.Erasures {
					e.Stage = command.StagePurged
					c.commit(command.AdvanceDeletion{
						Tenant: acme, Epoch: d.Epoch, Erasure: e, Time: c.tick(),
					})
				}
				c.createTenant(successorIn)
			}
			for _, backup := range [][]byte{before, during} {
				c.restore(backup, running)
				c.settle()
				_, exists := c.state.View().Tenant(acme)
				deleting := len(Erasures(c.state.View())) > 0
				if exists || deleting != (successorIn == "") {
					t.Fatalf("running %v, successor in %q: exists %v, deleting %v",
						running, successorIn, exists, deleting)
				}
				if successorIn != "" { // the old record, with its API keys, must not get this data
					c.wantHeld(command.HoldUnknown)
				}
			}
		}
	}
}

func TestANewTenantNeverGetsAnUnknownTenantsData(t *testing.T) {
	t.Run("after a deletion", func(t *testing.T) {
		c := newRecoveryCluster(t)
		backup := c.save()
		c.createTenant("a")
		c.restore(backup, true)
		c.settle()
		c.wantHeld(command.HoldUnknown)
		c.resolve(true)
		d, _ := c.state.View().Deletion(acme)
		c.erase(d.Epoch, true)
		for _, e := range d.Erasures {
			e.Stage = command.StagePurged
			c.commit(command.AdvanceDeletion{
				Tenant: acme, Epoch: d.Epoch, Erasure: e, Time: c.tick(),
			})
		}
		c.createTenant("a")
		c.wantServed(1)
	})
	t.Run("in a cell that appears late", func(t *testing.T) {
		c := newRecoveryCluster(t)
		backup := c.save()
		c.createCell("c")
		c.createTenant("c")
		c.restore(backup, false)
		c.settle()
		c.commit(command.CreateTenant{Tenant: acme, Time: c.tick()})
		c.commit(command.Assign{Tenant: acme, Cell: "a", Time: c.tick()})
		c.createCell("c") // before the new tenant is opened anywhere
		c.settle()
		c.wantHeld(command.HoldDuplicate)
		c.resolve(true)
		c.wantServed(0)
	})
}

// Release 0.6 could open a second home without closing the first.
func TestRecoveryAdoptsTheNewestOfTwoOpenCopies(t *testing.T) {
	c := newRecoveryCluster(t)
	c.createTenant("a")
	backup := c.save()
	c.commit(command.Assign{Tenant: acme, Cell: "b", Expect: c.policy().Epoch, Time: c.tick()})
	p := c.policy()
	p.DataKey = "master.key"
	c.open("b", p)
	c.restore(backup, false)
	c.settle()
	c.wantHeld(command.HoldDuplicate)
	c.resolve(true)
	c.wantServed(1)
	if c.state.View().Homes(acme)[0].Cell != "b" || c.policy().DataKey != p.DataKey {
		t.Errorf("the homes are %v, and the data key is %q",
			c.state.View().Homes(acme), c.policy().DataKey)
	}
}

// An aborted switch leaves a tenant's classes at different epochs. A lane that was reopened at the
// higher one rejected every request that gateways routed with the lower one.
func TestRecoveryOfLanesWithDifferentEpochs(t *testing.T) {
	c := newRecoveryCluster(t)
	beforeTenant := c.save()
	c.createTenant("a")
	epoch := c.policy().Epoch
	c.commit(command.StartMigration{
		ID: c.move.Migration, Tenant: acme, Source: "a", Target: "b", Reason: "operator",
		Actor: "key_1", Options: migrate.DefaultOptions(), Order: migrate.DefaultOrder(),
		Expect: [2]cell.Epoch{epoch, epoch}, Time: c.tick(),
	})
	advance := func(kind migrate.Kind, class cell.Class) migrate.State {
		m, _ := c.state.View().MigrationOf(acme)
		c.commit(command.AdvanceMigration{ID: m.ID, Expect: m.Generation, Event: migrate.Event{
			Kind: kind, Class: class, Attempt: 1, Time: c.tick(), Why: "test",
			Gates: []migrate.Gate{{Name: "valid", Verdict: migrate.Pass}},
		}})
		m, _ = c.state.View().MigrationOf(acme)
		return m.State
	}
	for at := migrate.Declared; at != migrate.Ramping; {
		at = advance(migrate.EventPass, 0)
	}
	advance(migrate.EventFence, cell.ClassBatch)
	advance(migrate.EventUnfence, cell.ClassBatch)
	advance(migrate.EventAbort, 0)
	advance(migrate.EventEnd, 0)
	if homes := c.state.View().Homes(acme); homes[0].Epoch == homes[1].Epoch {
		t.Fatalf("the lanes have the same epoch: %v", homes)
	}
	backup := c.save()

	c.restore(beforeTenant, true) // fences both lanes
	c.settle()
	c.restore(backup, true)
	c.settle()
	c.wantServed(1)
}
