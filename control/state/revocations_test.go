package state

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

func reopen(t *rapid.T, s *State) *State {
	t.Helper()
	restored, err := Restore(bytes.NewReader(save(t, s)))
	if err != nil {
		t.Fatal(err)
	}
	return restored
}

// Tenants and API keys come and go, also while the clock stands still. Applied to any backup, the
// revocations end exactly those that have ended since.
func TestRevokeEndsWhatHasEnded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, now := New(), cell.Instant(1000)
		do := func(c command.Command) Result { return s.Apply(s.Index()+1, c) }
		do(command.CreateCluster{ID: "c", Time: now})
		var backups []*State
		var recorded []Revocation

		for step := range rapid.IntRange(1, 40).Draw(t, "steps") {
			now += cell.Instant(rapid.IntRange(0, 1).Draw(t, "passes"))
			before, id := s.View(), rapid.SampledFrom([]cell.TenantID{"a", "b"}).Draw(t, "tenant")
			switch rapid.SampledFrom([]string{"tenant", "key", "revoke", "delete", "save"}).Draw(t, "step") {
			case "tenant":
				do(command.CreateTenant{Tenant: id, Time: now})
			case "key":
				do(key(command.KeyID(fmt.Sprint("k", step)), id, cell.PermissionRead)(now, 0))
			case "revoke":
				if k, ok := firstOf(before.KeysOf(id, "")); ok {
					do(command.RevokeKey{Key: k.ID, Time: now})
				}
			case "delete":
				d := do(command.DeleteTenant{Tenant: id, Time: now}).Deletion
				purged := command.Erasure{Stage: command.StagePurged}
				do(command.AdvanceDeletion{Tenant: id, Epoch: d.Epoch, Erasure: purged, Time: now})
			case "save":
				backups = append(backups, reopen(t, s))
			}
			recorded = append(recorded, s.View().RevocationsAfter(before)...)
		}

		for _, b := range backups {
			saved, want := b.View(), Revoked{}
			for k := range saved.Keys("") {
				if current, ok := s.View().Key(k.ID); k.Revoked == 0 && (!ok || current.Revoked != 0) {
					want.Keys = append(want.Keys, k.ID)
				}
			}
			for tenant := range saved.Tenants("") {
				if s.View().TenantEpoch(tenant.ID()) != tenant.Policy.Epoch {
					want.Tenants = append(want.Tenants, tenant.ID())
				}
			}

			for _, source := range [][]Revocation{recorded, s.View().RevocationsAfter(saved)} {
				restored := reopen(t, b)
				got := restored.Revoke(source)
				if !slices.Equal(got.Keys, want.Keys) || !slices.Equal(got.Tenants, want.Tenants) {
					t.Fatalf("ended %v, want %v", got, want)
				}
				if wrong := reopen(t, restored).check(); len(wrong) > 0 {
					t.Fatal(wrong)
				}
				if again := restored.Revoke(source); !again.Empty() {
					t.Fatalf("%v are left", again)
				}
			}
		}
	})
}

// An admin key file may hold a secret that was both added and revoked after the backup.
func TestRevokeMarksLaterAdminKeys(t *testing.T) {
	s, saved := New(), New()
	apply(t, s, 1, key("first", "", cell.PermissionAdmin)(1000, 0))
	leaked := apply(t, s, 2, key("leaked", "", cell.PermissionAdmin)(1000, 0)).Key
	apply(t, s, 3, command.RevokeKey{Key: leaked.ID, Time: 2000})

	saved.Revoke(s.View().Revocations())
	next := New()
	next.Revoke(saved.View().Revocations())
	if !saved.View().Marked(leaked.Hash) || !next.View().Marked(leaked.Hash) {
		t.Error("the secret could be added again")
	}
}
