package state

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

// Deleting a migrating tenant leaves no row. Its id is free once every log is purged.
func TestDeleteTenant(t *testing.T) {
	s := migratingState(t)
	do := func(c command.Command) Result { return apply(t, s, s.Index()+1, c) }
	do(key("k-a", "a", cell.PermissionSubmit)(9000, 0))
	was, _ := s.View().Tenant("a")
	if r := do(command.DeleteTenant{
		Tenant: "a", Created: was.Created + 1, Time: 9001,
	}); r.Refused == nil {
		t.Fatal("a tenant of another creation time was deleted")
	}
	r := do(command.DeleteTenant{Tenant: "a", Created: was.Created, Time: 9001})
	d := r.Deletion
	if r.Refused != nil || d.Migration != "m1" || !slices.Contains(r.KeysDropped, "k-a") {
		t.Fatalf("deleted: %+v", r)
	}
	v := s.View()
	if _, moves := v.MigrationOf("a"); moves || !v.Deleted("a") || v.Homes("a") != [2]Assignment{} {
		t.Error("a migration, the tenant or an assignment is left")
	}
	if again := do(command.DeleteTenant{Tenant: "a", Time: 9002}); !again.Repeated {
		t.Errorf("deleted again: %+v", again)
	}
	create := command.CreateTenant{Tenant: "a", Time: 9500}
	for _, e := range d.Erasures {
		if _, used := errors.AsType[*InUseError](do(create).Refused); !used {
			t.Fatalf("the id was free before %q was purged", e.Cell)
		}
		if want := e.Cell == "eu" || e.Cell == "us"; e.Expected != want {
			t.Errorf("expected in %q: %v", e.Cell, e.Expected)
		}
		restored, err := Restore(bytes.NewReader(snapshotOf(t, s.View())))
		if err != nil || restored.View().Hash() != s.View().Hash() {
			t.Fatalf("the restored state differs: %v", err)
		}
		e.Stage = command.StagePurged
		do(command.AdvanceDeletion{Tenant: "a", Epoch: d.Epoch, Erasure: e, Time: 9100})
		e.Stage = command.StageClosed // sent by a deposed leader
		if late := do(command.AdvanceDeletion{
			Tenant: "a", Epoch: d.Epoch, Erasure: e, Time: 9100,
		}); !late.Repeated {
			t.Errorf("a stage was reverted: %+v", late)
		}
	}
	if r := do(create); r.Refused != nil || r.Tenant.Policy.Epoch <= d.Epoch ||
		d.Epoch <= was.Policy.Epoch {
		t.Fatalf("epochs: tenant %d, deletion %d, successor %+v", was.Policy.Epoch, d.Epoch, r)
	}
	late := do(command.DeleteTenant{Tenant: "a", Created: was.Created, Time: 9600})
	if !late.Repeated || s.View().Deleted("a") {
		t.Errorf("a late retry hit the successor: %+v", late)
	}
}

// Deleting any tenant keeps the sums of organizations, cells and reservations valid, which apply
// checks.
func TestDeleteEveryTenant(t *testing.T) {
	s := migratingState(t)
	for tenant := range s.View().Tenants("") {
		if r := apply(t, s, s.Index()+1,
			command.DeleteTenant{Tenant: tenant.ID(), Time: 9000}); r.Refused != nil {
			t.Fatal(r.Refused)
		}
	}
	v := s.View()
	if v.TenantsLen()+v.assignments.Len()+v.profiles.Len()+v.decisions.Len()+v.unplaced.Len() > 0 {
		t.Errorf("rows are left: %v", v.counts())
	}
}
