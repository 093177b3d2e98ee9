package cluster

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// One API key serves an organization's existing tenants and creates new ones on first use, but
// serves no other organization. It keeps working while the control plane is down.
func TestOneKeyForAllTenants(t *testing.T) { simulated.Run(t, testOneKeyForAllTenants) }

func testOneKeyForAllTenants(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme"},
		Each: func(a *harness.Agent) {
			if a.Role == "control" {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_FIRST_USE_TENANTS_MAX=10")
			}
		},
	})
	create := []string{"key", "create", "--scope", "submit,read", "-o", "json"}
	c.CLI(nil, "organization", "create", "group|größe", "--tenant-prefix", "Größe,")
	with := func(flags ...string) *client.Client {
		t.Helper()
		var key struct {
			Secret client.Token `json:"secret"`
		}
		err := json.Unmarshal([]byte(c.CLI(nil, append(create, flags...)...)), &key)
		if err != nil {
			t.Fatal(err)
		}
		cfg := c.ClientConfig("admin")
		cfg.Token = key.Secret
		cl, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		harness.Eventually(t, checkTimeout, "the gateway knows the key", func() bool {
			for _, err := range cl.ForTenant("nobody").List(t.Context(), client.Filter{}) {
				return errors.Is(err, client.ErrNotFound)
			}
			return false
		})
		return cl
	}
	app, group := with(), with("--organization", "group|größe")
	jobs := map[string]string{}
	for id, cl := range map[string]*client.Client{
		"acme": app, "auth0|5f7c": app, "Größe, 1%": group,
	} {
		got, err := cl.ForTenant(id).Submit(t.Context(), client.Job{Operation: "op"})
		if err != nil {
			t.Fatalf("%s: %v", id, err)
		}
		jobs[id] = got.ID
	}
	_, err := group.ForTenant("acme").Get(t.Context(), jobs["acme"])
	if !errors.Is(err, client.ErrNotFound) {
		t.Errorf("another organization's tenant: %v", err)
	}
	_, err = app.ForTenant("acme").Get(t.Context(), jobs["auth0|5f7c"])
	if !errors.Is(err, client.ErrNotFound) {
		t.Errorf("another tenant's job: %v", err)
	}
	operator := c.Client("admin")
	_, ok, err := operator.ForTenant("acme").Cancel(t.Context(), jobs["acme"])
	if !ok || err != nil {
		t.Errorf("an operator cancels: %v, %v", ok, err)
	}
	if audit := c.CLI(nil, "audit", "list", "-o", "wide"); !strings.Contains(audit, "CancelJob=1") {
		t.Errorf("the audit log lacks the operator's cancellation:\n%s", audit)
	}

	c.MustLead("").Process.Kill()
	for id, cl := range map[string]*client.Client{
		"acme": app, "auth0|5f7c": app, "Größe, 1%": group,
	} {
		if _, err := cl.ForTenant(id).Submit(t.Context(), client.Job{Operation: "op"}); err != nil {
			t.Errorf("%s without the control plane: %v", id, err)
		}
	}
	if _, err := operator.ForTenant("auth0|5f7c").Get(t.Context(), jobs["auth0|5f7c"]); err != nil {
		t.Errorf("an operator reads without the control plane: %v", err)
	}
}
