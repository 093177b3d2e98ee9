package identity

import (
	"path/filepath"
	"testing"
	"time"
)

// An agent that has lost its disk has also lost its renewed certificate.
func TestPrepareRenewsOldCertificates(t *testing.T) {
	now := time.Now()
	cfg := PrepareConfig{
		Dir: t.TempDir(), AdminSecret: func() string { return "secret" },
		Agents: []Request{{
			Identity: Identity{Role: RoleGateway, Name: "g"}, Hosts: []string{"a.example"},
		}},
	}
	if _, err := Prepare(cfg, now.AddDate(0, -13, 0)); err != nil {
		t.Fatal(err)
	}
	cfg.Agents[0].Hosts = nil
	for _, cfg.DryRun = range []bool{true, false} {
		if _, err := Prepare(cfg, now); err != nil {
			t.Fatal(err)
		}
		store, err := Load(filepath.Join(cfg.Dir, "g"))
		if renewed := err == nil && covers(store, "a.example"); renewed == cfg.DryRun {
			t.Errorf("dry run %v: renewed is %v: %v", cfg.DryRun, renewed, err)
		}
	}
}
