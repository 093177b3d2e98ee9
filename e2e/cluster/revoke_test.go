package cluster

import (
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Within 5 s every gateway rejects a revoked API key and closes its open calls. The key stays
// revoked when the control plane is restored from an earlier backup.
func TestRevokedKeysStopWorking(t *testing.T) { simulated.RunInSample(t, testRevokedKeysStopWorking) }

func testRevokedKeysStopWorking(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1}, Gateways: 2, Tenants: []string{"acme"},
	})
	var key struct {
		Secret string `json:"secret"`
		Key    struct {
			ID string `json:"id"`
		} `json:"key"`
	}
	err := json.Unmarshal([]byte(c.CLI(nil, "key", "create", "--tenant", "acme",
		"--scope", "work,read", "-o", "json")), &key)
	if err != nil || key.Secret == "" {
		t.Fatalf("%+v, %v", key, err)
	}
	backup := filepath.Join(t.TempDir(), "control.snap")
	c.CLI(nil, "cluster", "snapshot", "save", backup)
	ends := make(chan error, 2)
	poll := func(gateway string) error {
		cfg := c.ClientConfig("acme")
		cfg.Addr, cfg.Token = "https://"+c.Agent(gateway).API(), client.Token(key.Secret)
		conn, err := client.Dial(cfg)
		if err != nil {
			t.Error(err)
			return err
		}
		defer conn.Close()
		_, err = fairleadv1connect.NewWorkerServiceClient(conn.HTTP, conn.URL,
			conn.Options...).Lease(t.Context(), &fairleadv1.LeaseRequest{
			Session: gateway, Sequence: 1, Operations: []string{"op"}, Slots: 1,
			Wait: durationpb.New(30 * time.Second),
		})
		return err
	}
	for _, g := range []string{"gateway-1", "gateway-2"} {
		c.Agent(g).Serves(client.Token(key.Secret)) // or the poll would be refused, and never open
		go func() { ends <- poll(g) }()
	}
	harness.Pause(t, time.Second)
	c.CLI(nil, "key", "revoke", key.Key.ID)
	revoked := time.Now()
	for range 2 {
		if err := <-ends; connect.CodeOf(err) != connect.CodeUnauthenticated {
			t.Errorf("a poll ended with %v", err)
		}
	}
	took := time.Since(revoked)
	t.Logf("open polls ended %v after the revocation", took.Round(time.Millisecond))
	if took > 5*time.Second {
		t.Errorf("a revoked key lived for %v", took)
	}
	c.CLI(nil, "cluster", "snapshot", "restore", backup, "--dry-run")
	c.CLI(nil, "cluster", "snapshot", "restore", backup, "--yes", "--resume")
	harness.Pause(t, 3*time.Second) // gateways receive the restored state
	for _, g := range []string{"gateway-1", "gateway-2"} {
		if err := poll(g); connect.CodeOf(err) != connect.CodeUnauthenticated {
			t.Errorf("after the restore %s answers a revoked key with %v", g, err)
		}
	}
}

// A script that creates an API key and starts a worker can be faster than the gateway.
func TestWorkerWaitsForItsNewKey(t *testing.T) {
	t.Parallel()
	simulated.Test(t, func(t *testing.T) {
		c := harness.StartCluster(t, harness.ClusterConfig{
			Control: 1, Cells: map[string]int{"cell-a": 1}, Gateways: 2, Tenants: []string{"acme"},
		})
		gateway := c.Agent("gateway-2")
		gateway.Host.Cut(c.Agents(launch.RoleControl)[0].Host)
		var key struct{ Secret client.Token }
		created := c.CLI(adminEnv(c.Agent("gateway-1").ClientConfig(c.ClientConfig("admin").Token)),
			"key", "create", "--scope", "work", "-o", "json")
		if err := json.Unmarshal([]byte(created), &key); err != nil {
			t.Fatal(err)
		}

		w := harness.StartCommand(t, "worker", adminEnv(gateway.ClientConfig(key.Secret)),
			"worker", "--operation", "echo", "--echo")
		harness.Pause(t, time.Second)
		gateway.Host.Network().Heal()
		harness.Pause(t, 10*time.Second)
		if !w.Running() {
			t.Fatalf("the worker has exited:\n%s", w.Output())
		}
		c.CLI(adminEnv(c.ClientConfig("acme")), "job", "submit", "echo", "--wait")
	})
}
