package state

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

func applyAs(s *State, actor string, c command.Command) error {
	return s.Apply(s.Index()+1, command.Audited{Actor: actor, Command: c}).Refused
}

func TestTenantPrefixesDoNotOverlap(t *testing.T) {
	s := New()
	for _, c := range []command.Command{
		command.CreateOrganization{Organization: "acme", TenantPrefix: "acme-eu-", Time: 1},
		command.CreateOrganization{Organization: "other", Time: 1},
		command.CreateTenant{Tenant: "customer-1", Time: 1},
	} {
		if err := applyAs(s, "admin", c); err != nil {
			t.Fatal(err)
		}
	}
	for prefix, valid := range map[string]bool{
		"acme-": false, "acme-eu-": false, "acme-eu-west-": false, "customer-": false, "10": false,
		"acme-us-": true, "other/": true, "": true,
	} {
		for _, c := range []command.Command{
			command.Declare{
				Organizations: []command.MemberSpec{{ID: "other", TenantPrefix: prefix}}, Time: 1,
			},
			command.UpdateOrganization{Organization: "other", TenantPrefix: new(""), Time: 1},
			command.UpdateOrganization{Organization: "other", TenantPrefix: &prefix, Time: 1},
		} {
			update, _ := c.(command.UpdateOrganization)
			clears := update.TenantPrefix != nil && *update.TenantPrefix == ""
			if err := applyAs(s, "admin", c); (err == nil) != (valid || clears) {
				t.Errorf("%T with %q: %v", c, prefix, err)
			}
		}
	}
	for id, want := range map[cell.TenantID]cell.OrganizationID{
		"acme-eu-1": "acme", "acme-eu": "",
	} {
		if o, _ := s.View().PrefixOwner(id); o.ID() != want {
			t.Errorf("the prefix of %s is owned by %q", id, o.ID())
		}
	}
}

func TestRoutineRecordsEvictNoOperatorActions(t *testing.T) {
	const most, rounds = 150, 400
	s := New()
	s.auditMax = most
	key := command.CreateKey{
		Key: "key_app", Permissions: []cell.Permission{cell.PermissionSubmit}, Time: 1,
	}
	key.Hash[0] = 1
	if err := applyAs(s, "admin", key); err != nil {
		t.Fatal(err)
	}
	replica := s
	for i := range rounds {
		id := cell.TenantID(fmt.Sprint("made-up-", i))
		for _, c := range []command.Command{
			command.CreateTenant{
				Tenant: id, FirstUse: command.FirstUse{Key: key.Key, TenantsMax: rounds}, Time: 1,
			},
			command.RecordAccess{
				Tenant: id, Calls: []command.Calls{{Method: "GetJob", Count: 1}}, Time: 1,
			},
		} {
			for _, each := range slices.Compact([]*State{s, replica}) {
				if err := applyAs(each, "key_app", c); err != nil {
					t.Fatal(err)
				}
			}
		}
		if replica.View().Hash() != s.View().Hash() {
			t.Fatalf("round %d: a replica that restored a snapshot differs", i)
		}
		if i%37 == 0 {
			var snapshot bytes.Buffer
			_, _ = s.View().WriteTo(&snapshot)
			var err error
			if replica, err = Restore(&snapshot); err != nil {
				t.Fatal(err)
			}
			replica.auditMax = most
		}
	}
	actions := map[string]int{}
	for before, more := uint64(0), true; more; {
		page, err := replica.View().RetainedAudit(before, 7)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range page {
			actions[r.Action]++
			before = r.Sequence
		}
		more = len(page) > 0
	}
	// Half of the reads that are kept are still in the chain.
	if len(actions) != 2 || actions["create-key"] != 1 || actions["access-jobs"] != most/2 {
		t.Errorf("retained: %v", actions)
	}
}
