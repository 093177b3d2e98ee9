package state

import (
	"bytes"
	"testing"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
)

// newRestoredServer returns the state of a restored server whose tenant acme was paused before.
func newRestoredServer(t *testing.T) (s *State, beforeRestore []byte) {
	t.Helper()
	s = New()
	for _, c := range []command.Command{
		command.CreateCluster{ID: "cluster", Time: 1},
		command.CreateTenant{Tenant: "acme", Values: tenancy.BasePolicy(), Time: 2},
		command.CreateTenant{Tenant: "globex", Values: tenancy.BasePolicy(), Time: 3},
		command.PauseTenant{Tenant: "acme", Time: 4},
	} {
		if r := apply(t, s, s.Index()+1, c); r.Refused != nil {
			t.Fatalf("%T: %v", c, r.Refused)
		}
	}

	beforeRestore = save(t, s)
	s.RecordRestore(tenancy.Restore{Saved: 5, At: 10}, false)
	return s, beforeRestore
}

func TestWhatEachResumptionLifts(t *testing.T) {
	all := OnHold{All: 10, Backups: 10}
	for name, tt := range map[string]struct {
		resume       command.Command
		held, paused bool // acme
		left         OnHold
		tenants      int
	}{
		"everything":      {command.ResumeAll{Time: 11}, false, true, OnHold{}, 0},
		"only a hold":     {command.ResumeTenant{Tenant: "acme", HoldOnly: true, Time: 11}, false, true, all, 1},
		"a whole tenant":  {command.ResumeTenant{Tenant: "acme", Time: 11}, false, false, all, 1},
		"all its pauses":  {command.ResumeTenant{Tenant: "acme", All: true, Time: 11}, false, false, all, 1},
		"an operation":    {command.ResumeTenant{Tenant: "acme", Operation: "op", Time: 11}, true, true, all, 2},
		"only acceptance": {command.ResumeTenant{Tenant: "acme", AcceptOnly: true, Time: 11}, true, true, all, 2},
		"a deletion":      {command.DeleteTenant{Tenant: "globex", Time: 11}, true, true, all, 1},
	} {
		s, _ := newRestoredServer(t)
		apply(t, s, s.Index()+1, tt.resume)
		s, err := Restore(bytes.NewReader(save(t, s)))
		if err != nil {
			t.Fatal(err)
		}

		acme, _ := s.View().Tenant("acme")
		_, paused := acme.Policy.Pauses.WithoutHold().Whole()
		tt.left.Tenants = tt.tenants
		if acme.Policy.HeldForRestore() != tt.held || paused != tt.paused || s.View().OnHold() != tt.left {
			t.Errorf("%s: acme has %q, and on hold is %+v", name, acme.Policy.Pauses, s.View().OnHold())
		}
		if acme.Policy.Restore.At != 10 {
			t.Errorf("%s: the time of the restore is lost", name)
		}
	}
}

func TestRollingBackTheControlPlaneChangesNoHold(t *testing.T) {
	s, beforeRestore := newRestoredServer(t)
	whileHeld := save(t, s)
	if rolledBack, _ := restoreBackup(t, beforeRestore, s, 20); rolledBack.View().OnHold() != s.View().OnHold() {
		t.Errorf("on hold is %+v, want %+v", rolledBack.View().OnHold(), s.View().OnHold())
	}

	apply(t, s, s.Index()+1, command.ResumeAll{Time: 11})
	if rolledBack, _ := restoreBackup(t, whileHeld, s, 20); rolledBack.View().OnHold() != (OnHold{}) {
		t.Errorf("a hold that was lifted is back: %+v", rolledBack.View().OnHold())
	}
}
