package controlserver

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// keyAdmin manages a server's API keys in a synctest bubble.
type keyAdmin struct {
	*Server
	t *testing.T
}

func newKeyAdmin(t *testing.T) keyAdmin {
	s, _ := newDirectServer(t)
	return keyAdmin{s, t}
}

func (a keyAdmin) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a keyAdmin) create(scope pb.Scope, lifetime time.Duration) Secret {
	req := &pb.CreateKeyRequest{Scopes: []pb.Scope{scope}}
	if lifetime > 0 {
		req.Lifetime = durationpb.New(lifetime)
	}

	resp, err := a.Keys().CreateKey(a.t.Context(), req)
	a.must(err)
	secret, err := ParseSecret("secret", resp.GetSecret())
	a.must(err)
	return secret
}

func (a keyAdmin) revoke(secret Secret) {
	a.must(second(a.Keys().RevokeKey(a.t.Context(), &pb.RevokeKeyRequest{Id: secret.Reveal()})))
}

// forget lets other API keys expire until the state has dropped this one.
func (a keyAdmin) forget(secret Secret) {
	for range 2 * state.KeysEndedMax {
		a.create(pb.Scope_SCOPE_WORK, time.Second)
		<-time.After(time.Minute)
	}
	if _, stored := a.machine.View().KeyByHash(secret.Hash()); stored {
		a.t.Fatal("the API key is still stored, so the test would prove nothing")
	}
}

func (a keyAdmin) startServer(secret Secret) {
	hash := secret.Hash()
	a.must(a.Bootstrap(a.t.Context(), Start{Keys: []StartKey{{
		ID: command.KeyID(fmt.Sprintf("key_admin-%x", hash[:8])), Secret: secret,
		Permissions: []cell.Permission{cell.PermissionAdmin},
	}}}))
}

func (a keyAdmin) bootstrapCluster(secret Secret) {
	a.must(second(registry{a.Server}.bootstrapCluster(a.t.Context(), actorLocal, secret.Hash())))
}

func (a keyAdmin) save() *bytes.Buffer {
	var saved bytes.Buffer
	a.must(second(a.machine.View().WriteTo(&saved)))
	return &saved
}

// restored returns the state that restoring a backup would install.
func (a keyAdmin) restored(backup *bytes.Buffer) *Machine {
	var amended bytes.Buffer
	a.must(a.machine.AmendSnapshot(&amended, backup))
	m := NewMachine()
	a.must(m.Restore(&amended))
	return m
}

func (a keyAdmin) wantValid(m *Machine, what string, hash [sha256.Size]byte, want bool) {
	a.t.Helper()
	k, _ := m.View().KeyByHash(hash)
	if got := k.AdminAt(a.instant()); got != want {
		a.t.Errorf("%s: valid is %v, want %v", what, got, want)
	}
}

func TestFileDoesNotReviveAnEndedKey(t *testing.T) {
	type offer = func(keyAdmin, Secret)
	const admin = pb.Scope_SCOPE_ADMIN

	// Each history begins with the first admin key, and returns the secret that is left in the file.
	histories := map[string]func(a keyAdmin, start offer, first Secret) Secret{
		"revoked": func(a keyAdmin, _ offer, first Secret) Secret {
			a.revoke(first)
			return first
		},
		"revoked without a mark": func(a keyAdmin, _ offer, first Secret) Secret {
			k, _ := a.machine.View().KeyByHash(first.Hash())
			a.must(second(a.propose(a.t.Context(), command.RevokeKey{Key: k.ID, Time: a.instant()})))
			return first
		},
		"revoked after many others": func(a keyAdmin, _ offer, first Secret) Secret {
			for range 2 * state.KeysEndedMax {
				a.revoke(a.create(admin, 0))
			}
			a.revoke(first)
			return first
		},
		"rotated, then revoked": func(a keyAdmin, _ offer, first Secret) Secret {
			next := a.create(admin, 0)
			a.revoke(first)
			a.revoke(next)
			return next
		},
		"rotated, then expired": func(a keyAdmin, start offer, first Secret) Secret {
			next := a.create(admin, time.Minute)
			a.revoke(first)
			start(a, next)
			return next
		},
	}

	starts := map[string]offer{"server": keyAdmin.startServer, "cluster": keyAdmin.bootstrapCluster}
	for kind, start := range starts {
		for name, history := range histories {
			test := func(t *testing.T) {
				a, first, fresh := newKeyAdmin(t), NewSecret(), NewSecret()
				start(a, first)
				a.create(admin, time.Hour)
				ended := history(a, start, first)
				a.forget(ended)

				for _, secret := range []Secret{ended, fresh} {
					rebuilt := newKeyAdmin(t)
					start(rebuilt, secret)
					isFresh := secret.Hash() == fresh.Hash()
					a.wantValid(rebuilt.restored(a.save()), "after a restore", secret.Hash(), isFresh)

					start(a, secret)
					a.wantValid(a.machine, "after a restart", secret.Hash(), isFresh)
				}
			}
			t.Run(kind+"/"+name, func(t *testing.T) { synctest.Test(t, test) })
		}
	}
}

func TestRevocationOutlastsRepeatedRestores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, leaked := newKeyAdmin(t), NewSecret()
		a.create(pb.Scope_SCOPE_ADMIN, 0)
		without := a.save()
		a.startServer(leaked)
		with := a.save()
		a.revoke(leaked)
		a.forget(leaked)

		a.machine = a.restored(without)
		a.wantValid(a.restored(with), "after the second restore", leaked.Hash(), false)
	})
}

func TestKeyMarksAreNotAPIKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, first := newKeyAdmin(t), NewSecret()
		a.startServer(first)
		a.create(pb.Scope_SCOPE_ADMIN, 0)
		a.revoke(first)

		list, err := a.Keys().ListKeys(t.Context(), &pb.ListKeysRequest{})
		if err != nil || len(list.GetKeys()) != 2 {
			t.Errorf("want two API keys, got %v, %v", list, err)
		}
		for k := range a.machine.View().Keys("") {
			if strings.HasPrefix(string(k.ID), keyIDPrefix) {
				continue
			}
			_, err := a.Keys().RevokeKey(t.Context(), &pb.RevokeKeyRequest{Id: string(k.ID)})
			if err == nil {
				t.Errorf("%s was revoked", k.ID)
			}
		}
	})
}

// Operators cannot revoke marks, so marks that filled the table would block new API keys for good.
func TestRotationsKeepOnlyTheLatestMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, last := newKeyAdmin(t), NewSecret()
		a.create(pb.Scope_SCOPE_ADMIN, 0)
		for range state.MarksMax + 10 {
			last = NewSecret()
			a.startServer(last)
			a.revoke(last)
			<-time.After(time.Hour)
		}

		a.forget(last)
		a.startServer(last)
		a.wantValid(a.machine, "after a restart", last.Hash(), false)
		if marks := a.liveRows() - 1; marks != state.MarksMax {
			t.Errorf("%d marks count toward the limit, want %d", marks, state.MarksMax)
		}
	})
}

func TestAdminKeyCanBeReplacedAtTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newKeyAdmin(t)
		for range state.KeysPlatformMax - 1 {
			a.create(pb.Scope_SCOPE_ADMIN, 0)
		}

		a.revoke(a.create(pb.Scope_SCOPE_ADMIN, 0))
		a.wantValid(a.machine, "the replacement", a.create(pb.Scope_SCOPE_ADMIN, 0).Hash(), true)
	})
}

// liveRows counts the API keys and marks that count toward the platform's limit.
func (a keyAdmin) liveRows() (n int) {
	for k := range a.machine.View().KeysOf("", "") {
		if k.LiveAt(a.instant()) {
			n++
		}
	}
	return n
}
