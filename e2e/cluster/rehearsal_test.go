package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func createBackup(t *testing.T, admin client.Config) *fairleadv1.Backup {
	t.Helper()
	out, stderr, err := harness.Execute(t, adminEnv(admin), "backup", "create", "-o", "json")
	if err != nil {
		t.Fatalf("%v: %s", err, stderr)
	}
	b := &fairleadv1.Backup{}
	if err := protojson.Unmarshal([]byte(out), b); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRehearsalIsNotMistakenForProduction(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	target, spare := t.TempDir(), filepath.Join(t.TempDir(), "spare")
	s := harness.NewServer(t, harness.Config{
		Tenants: []string{"acme"}, Env: []string{"FAIRLEAD_DEV_BACKUP_TARGET=" + target},
	})
	s.Start()
	admin, acme := s.ClientConfig("admin"), s.Client("acme")
	lose := func() {
		s.Kill()
		if err := os.RemoveAll(s.Dir()); err != nil {
			t.Fatal(err)
		}
	}
	advanceLog := func(entries int) {
		for i := range entries {
			submitBackupJobs(t, acme, 100+i, 101+i)
		}
	}
	restore := "backup restore --resume --target " + target + " --dir "
	createBackup(t, admin)
	runAdmin(t, admin, restore+spare, succeeded)
	submitBackupJobs(t, acme, 0, 20)
	production := createBackup(t, admin)
	kept := production.GetExpireTime().AsTime().Sub(production.GetStartTime().AsTime())
	if kept != 7*24*time.Hour {
		t.Errorf("a manual backup expires at %v, want after a week", production.GetExpireTime())
	}

	lose()
	if err := os.Rename(spare, s.Dir()); err != nil {
		t.Fatal(err)
	}
	s.Start()
	advanceLog(30) // so that the log positions do not reveal the rehearsal
	createBackup(t, admin)

	lose()
	runAdmin(t, admin, restore+s.Dir(), "overlapping histories", production.GetId(),
		"exit status 2")
	runAdmin(t, admin, restore+s.Dir()+" "+production.GetId(), succeeded)
	s.Start()
	wantServed(t, acme, 20)
	advanceLog(60) // a backup never supersedes one with a longer log
	runAdmin(t, admin, "backup create", "Expires", succeeded)
	runAdmin(t, admin, "backup verify", "restored 2", succeeded)
	runAdmin(t, admin, restore+spare, succeeded) // the real restore has settled the question
}

// expireCertificates gives agents the provisioned certificates of a cluster that is 13 months old.
func expireCertificates(t *testing.T, c *harness.Cluster, agents []*harness.Agent) {
	t.Helper()
	cfg := identity.PrepareConfig{Dir: filepath.Dir(c.CAFile()), Renew: true}
	for _, a := range agents {
		store, err := identity.Load(c.TLSDir(a.Name))
		if err != nil {
			t.Fatal(err)
		}
		hosts := []string{"localhost", "127.0.0.1", a.Name}
		cfg.Agents = append(cfg.Agents, identity.Request{Identity: store.Identity(), Hosts: hosts})
	}
	if _, err := identity.Prepare(cfg, time.Now().AddDate(0, -13, 0)); err != nil {
		t.Fatal(err)
	}
}
