package state

import (
	"bytes"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/migrate"
)

// commit applies a command that must be accepted, and checks that the state survives a snapshot.
func commit(t *testing.T, s *State, c command.Command) Result {
	t.Helper()
	r := apply(t, s, s.Index()+1, c)
	if r.Refused != nil {
		t.Fatalf("%T: %v", c, r.Refused)
	}
	restored, err := Restore(bytes.NewReader(snapshotOf(t, s.View())))
	if err != nil || restored.View().Hash() != s.View().Hash() {
		t.Fatalf("after %T, the restored state differs: %v", c, err)
	}
	return r
}

// Tenant a migrates from eu to us.
func TestAbandonCellEndsMigrations(t *testing.T) {
	for name, c := range map[string]struct {
		state   migrate.State
		lost    []cell.ID
		discard []cell.MigrationID
		home    cell.ID // empty if the tenant is to be placed again
	}{
		"source, before any copy": {state: migrate.Declared, lost: []cell.ID{"eu"}},
		"source, with a copy":     {state: migrate.Ready, lost: []cell.ID{"eu"}, home: "us"},
		"source, copy discarded": {
			state: migrate.Ready, lost: []cell.ID{"eu"}, discard: []cell.MigrationID{"m1"},
		},
		"source, after cutover":   {state: migrate.CutOver, lost: []cell.ID{"eu"}, home: "us"},
		"target, before cutover":  {state: migrate.Seeding, lost: []cell.ID{"us"}, home: "eu"},
		"target, rollback window": {state: migrate.CutOver, lost: []cell.ID{"us"}, home: "eu"},
		"target, copy discarded": {
			state: migrate.Draining, lost: []cell.ID{"us"}, discard: []cell.MigrationID{"m1"},
		},
		"both": {state: migrate.CutOver, lost: []cell.ID{"us", "eu"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := migratingState(t)
			run(t, s, "m1", c.state)
			for _, id := range c.lost {
				commit(t, s, command.AbandonCell{Cell: id, DiscardCopies: c.discard, Time: 9000})
			}
			m, _ := s.View().Migration("m1")
			end := migrate.Event{Kind: migrate.EventEnd, Attempt: m.Attempt, Time: 9001}
			commit(t, s, command.AdvanceMigration{ID: "m1", Expect: m.Generation, Event: end})
			if homes := s.View().Homes("a"); homes[0].Cell != c.home || homes[1].Cell != c.home {
				t.Errorf("the tenant is in %+v, want %q", homes, c.home)
			}
			for _, id := range c.lost {
				commit(t, s, command.DeleteCell{Cell: id, Time: 9002})
			}
		})
	}
}

func TestAbandonCellKeepsTenantsUntilRepeated(t *testing.T) {
	s := clusterState(t)
	before := snapshotOf(t, s.View())
	keep := command.AbandonCell{Cell: "eu", KeepTenants: true, Time: 9000}
	if r := commit(t, s, keep); r.Cell.Tenants != 2 || r.Cell.Serves() ||
		!commit(t, s, keep).Repeated {
		t.Fatalf("abandoned as %+v", r.Cell)
	}
	if agents := slices.Collect(s.View().AgentsOf("eu")); len(agents) > 0 {
		t.Errorf("agents are left: %v", agents)
	}
	r := commit(t, s, command.AbandonCell{Cell: "eu", Time: 9100})
	acme, _ := s.View().Tenant("acme")
	if r.Cell.Tenants != 0 || acme.Rules.Cell != "" || len(acme.Rules.Require) == 0 {
		t.Errorf("the cell has %d tenants, and acme the rules %+v", r.Cell.Tenants, acme.Rules)
	}

	commit(t, s, command.DeleteCell{Cell: "eu", Time: 9200})
	saved, err := Restore(bytes.NewReader(before))
	if err != nil {
		t.Fatal(err)
	}
	saved.Keep(s.View())
	if s.View().Abandoned("eu") != 9000 || saved.View().Abandoned("eu") != 9000 {
		t.Error("deleting the cell, or restoring an older backup, unfences its agents")
	}
}

func TestAbandonCellFinishesDeletions(t *testing.T) {
	s := clusterState(t)
	purgeOthers := func(tenant cell.TenantID) {
		d := commit(t, s, command.DeleteTenant{Tenant: tenant, Time: 9000}).Deletion
		for _, e := range d.Erasures {
			e.Stage = command.StagePurged
			if e.Cell != "us" {
				commit(t, s, command.AdvanceDeletion{
					Tenant: tenant, Epoch: d.Epoch, Erasure: e, Time: 9000,
				})
			}
		}
	}
	purgeOthers("a")
	commit(t, s, command.AbandonCell{Cell: "us", Time: 9000})
	purgeOthers("acme")
	for _, tenant := range []cell.TenantID{"a", "acme"} {
		d, _ := s.View().Deletion(tenant)
		if d.Finished == 0 || d.Erasures[len(d.Erasures)-1].Stage != command.StageAbandoned {
			t.Errorf("the deletion of %s is %+v", tenant, d)
		}
	}
}
