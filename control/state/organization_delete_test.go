package state

import (
	"bytes"
	"errors"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

func TestDeleteOrganization(t *testing.T) {
	s, index := organizationState(t), uint64(100)
	try := func(c command.Command) Result {
		t.Helper()
		index++
		return apply(t, s, index, c)
	}
	do := func(c command.Command) Result {
		t.Helper()
		r := try(c)
		if r.Refused != nil {
			t.Fatalf("%s: %v", command.TypeOf(c), r.Refused)
		}
		return r
	}
	inUse := func(id cell.OrganizationID) bool {
		r := try(command.DeleteOrganization{Organization: id, Time: 1})
		_, ok := errors.AsType[*InUseError](r.Refused)
		return ok
	}
	if !inUse("group") {
		t.Error("an organization with tenants was deleted")
	}
	do(command.CreateKey{
		Key: "key_alone", Organization: "alone",
		Permissions: []cell.Permission{cell.PermissionRead},
		Hash:        [32]byte{0: 77, 31: 77}, Time: 1300,
	})
	if !inUse("alone") {
		t.Error("an organization with an active API key was deleted")
	}
	do(command.RevokeKey{Key: "key_alone", Time: 1400})
	reserved := s.head.reserved
	old := do(command.UpdateOrganization{
		Organization: "alone", Reservation: [2]*cell.Rate{new(cell.Rate(50))}, Time: 1400,
	})
	do(command.DeleteOrganization{Organization: "alone", Time: 1500})
	if _, ok := s.View().Organization("alone"); ok || s.head.reserved != reserved {
		t.Errorf("exists: %t, reserved %v, want %v", ok, s.head.reserved, reserved)
	}

	// Cells reject an epoch below the one they know, also after the control plane has restarted.
	var snapshot bytes.Buffer
	if _, err := s.View().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	s, err := Restore(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	again := do(command.CreateOrganization{Organization: "alone", Weight: 1000, Time: 1600})
	if got, was := again.Organization.Policy.Epoch, old.Organization.Policy.Epoch; got <= was {
		t.Errorf("the new organization has epoch %d, and the deleted one had %d", got, was)
	}
}
