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

// restoreBackup restores a backup as a leader does: it keeps the current key revocations and raises
// the epochs.
func restoreBackup(t interface {
	Helper()
	Fatalf(string, ...any)
}, saved []byte, running *State, at cell.Instant,
) (*State, Kept) {
	t.Helper()
	s, err := Restore(bytes.NewReader(saved))
	if err != nil {
		t.Fatalf("%v", err)
	}
	kept := s.Keep(running.View())
	if wrong := s.check(); len(wrong) > 0 {
		t.Fatalf("%v", wrong)
	}
	var b bytes.Buffer
	if _, err := s.View().WriteTo(&b); err != nil {
		t.Fatalf("%v", err)
	}
	if s, err = Restore(&b); err != nil {
		t.Fatalf("the amended snapshot cannot be restored: %v", err)
	}
	apply(t, s, max(running.Index(), s.Index())+2, command.Restored{Time: at})
	return s, kept
}

func save(t interface {
	Helper()
	Fatalf(string, ...any)
}, s *State,
) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := s.View().WriteTo(&b); err != nil {
		t.Fatalf("%v", err)
	}
	return b.Bytes()
}

// Backups are taken and restored in random order. A revoked key never becomes valid again, and an
// admin key always remains.
func TestRevokedKeysStayRevoked(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		now := cell.Instant(1000)
		apply(t, s, 1, command.CreateCluster{ID: "c", Time: now})
		apply(t, s, 2, key("admin", "", cell.PermissionAdmin)(now, 0))
		revoked := map[[32]byte]bool{}
		backups := [][]byte{save(t, s)}
		names := 0
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			now += cell.Instant(rapid.IntRange(0, 5).Draw(t, "passes"))
			index := s.Index() + 1
			keys := slices.Collect(s.View().Keys(""))
			switch rapid.SampledFrom([]string{
				"tenant", "key", "key", "revoke", "revoke", "save", "restore",
			}).Draw(t, "step") {
			case "tenant":
				names++
				apply(t, s, index, command.CreateTenant{
					Tenant: cell.TenantID(fmt.Sprintf("t%d", names)), Time: now,
				})
			case "key":
				names++
				tenant, permission := cell.TenantID(""), cell.PermissionAdmin
				if all := slices.Collect(s.View().Tenants("")); len(all) > 0 &&
					rapid.Bool().Draw(t, "of a tenant") {
					tenant, permission = rapid.SampledFrom(all).Draw(t,
						"tenant").ID(), cell.PermissionSubmit
				}
				apply(t, s, index,
					key(command.KeyID(fmt.Sprintf("k%d", names)), tenant, permission)(now, 0))
			case "revoke":
				k := rapid.SampledFrom(keys).Draw(t, "key")
				r := apply(t, s, index, command.RevokeKey{Key: k.ID, Time: now})
				if r.Refused == nil {
					revoked[k.Hash] = true
				}
			case "save":
				backups = append(backups, save(t, s))
			case "restore":
				s, _ = restoreBackup(t, rapid.SampledFrom(backups).Draw(t, "backup"), s, now)
			}
			admins := 0
			for k := range s.View().Keys("") {
				if !k.LiveAt(s.View().Clock()) {
					continue
				}
				if revoked[k.Hash] {
					t.Fatalf("key %s was revoked and is live", k.ID)
				}
				if slices.Contains(k.Permissions, cell.PermissionAdmin) {
					admins++
				}
			}
			if admins == 0 {
				t.Fatalf("no admin key is left")
			}
		}
	})
}

// TestForgottenKeysStayRevoked revokes more keys than are remembered after a backup.
func TestForgottenKeysStayRevoked(t *testing.T) {
	s := sampleState(t)
	apply(t, s, 100, command.CreateCluster{ID: "c", Time: 1000})
	index := uint64(101)
	for round := range 3 {
		for i := range KeysPerTenantMax - 1 {
			apply(t, s, index, key(command.KeyID(fmt.Sprintf("k-%d-%d", round, i)), "acme",
				cell.PermissionSubmit)(1000, 0))
			index++
		}
		backup := save(t, s)
		for i := range KeysPerTenantMax - 1 {
			apply(t, s, index, command.RevokeKey{
				Key: command.KeyID(fmt.Sprintf("k-%d-%d", round, i)), Time: 1001,
			})
			index++
		}
		for i := range KeysEndedMax { // this evicts the earlier revocations
			id := command.KeyID(fmt.Sprintf("later-%d-%d", round, i))
			apply(t, s, index, key(id, "acme", cell.PermissionSubmit)(1002, 0))
			apply(t, s, index+1, command.RevokeKey{Key: id, Time: 1003})
			index += 2
		}
		again, kept := restoreBackup(t, backup, s, 1004)
		if kept.Revoked != KeysPerTenantMax-1 || kept.Unknown != 0 {
			t.Errorf("kept %+v", kept)
		}
		for k := range again.View().KeysOf("acme", "") {
			if k.LiveAt(1004) && k.ID != "k-live" {
				t.Fatalf("key %s is live again", k.ID)
			}
		}
		s, index = again, again.Index()+1
	}
}

// A new cluster reports that it does not know the backup's keys, and keeps its own admin key. An
// expired key stays expired.
func TestRestoreIntoANewCluster(t *testing.T) {
	old := sampleState(t)
	apply(t, old, 100, command.CreateCluster{ID: "c", Time: 1000})
	fresh := New()
	apply(t, fresh, 1, command.CreateCluster{ID: "c", Time: 5000})
	apply(t, fresh, 2, key("k-new-admin", "", cell.PermissionAdmin)(5000, 0))
	// later than the old cluster's
	apply(t, fresh, 300, key("k-new-ops", "", cell.PermissionOperate)(5000, 0))
	s, kept := restoreBackup(t, save(t, old), fresh, 5001)
	if want := (Kept{Admins: 1, Unknown: 3}); kept != want {
		t.Errorf("kept %+v, want %+v", kept, want)
	}
	for id, live := range map[command.KeyID]bool{
		"k-live": true, "k-admin": true, "k-ops": true, "k-new-admin": true, "k-new-ops": false,
		"k-expired": false, "k-revoked": false,
	} {
		if k, ok := s.View().Key(id); (ok && k.LiveAt(s.View().Clock())) != live {
			t.Errorf("key %s: %+v, want live %v", id, k, live)
		}
	}
}

// A backup from a cell's first seconds predates its agents' reports that they have logs. After a
// rebuild, those agents must still not form the cell again: it would serve without its jobs.
func TestRebuildDoesNotFormACellWithTenantsAgain(t *testing.T) {
	for _, rebuilt := range []bool{false, true} {
		saved, running := clusterState(t), clusterState(t)
		if rebuilt {
			running = New()
			apply(t, running, 1, command.CreateCluster{ID: "cl-1", Time: 5000})
			apply(t, running, 2, register("eu-a", "eu"))
		}
		saved.Keep(running.View())
		// The cell us has no tenants, and spare is not a voter.
		for name, want := range map[command.AgentName]bool{
			"eu-a": rebuilt, "eu-b": rebuilt, "eu-c": rebuilt, "spare": false, "us-a": false,
		} {
			if a, _ := saved.View().Agent(name); a.LogOpen != want {
				t.Errorf("rebuilt %v: %s is recorded with a log: %v", rebuilt, name, a.LogOpen)
			}
		}
	}
}
