package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// keyCluster is a cluster with two gateways and the tenant acme.
type keyCluster struct {
	*harness.Cluster

	t *testing.T
}

func startKeyCluster(t *testing.T, each func(*harness.Agent)) keyCluster {
	return keyCluster{harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Gateways: 2, Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme"},
		Each: each,
	}), t}
}

func (c keyCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// createKey returns a new API key's secret, once the gateways have had time to learn it.
func (c keyCluster) createKey(flags string) string {
	var created struct{ Secret string }
	out := c.CLI(nil, strings.Fields("key create -o json "+flags)...)
	c.must(json.Unmarshal([]byte(out), &created))
	harness.Pause(c.t, 2*time.Second)
	return created.Secret
}

// submit sends n jobs of acme to each gateway, and returns the last error.
func (c keyCluster) submit(secret string, n int) (last error) {
	for _, gateway := range c.Agents("gateway") {
		conn, err := client.Dial(gateway.ClientConfig(client.Token(secret)))
		c.must(err)

		jobs := rpc.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
		for range n {
			_, last = jobs.Submit(c.t.Context(), &pb.SubmitRequest{Job: &pb.JobSpec{Operation: "op"}})
		}
		conn.Close()
	}
	return last
}

// work starts a worker with eight slots, and returns a channel that is closed when it has exited.
func (c keyCluster) work(secret string, run time.Duration) <-chan struct{} {
	return c.workOn("op", secret, run)
}

func (c keyCluster) workOn(operation, secret string, run time.Duration) <-chan struct{} {
	handlers := worker.NewRegistry()
	c.must(handlers.Add(operation, func(_ context.Context, task *worker.Task) (client.Payload, error) {
		return task.Payload, client.Pause(c.t.Context(), run)
	}))
	w, err := worker.New(worker.Config{
		Client: c.Agent("gateway-2").ClientConfig(client.Token(secret)), Slots: 8,
		Logger: slog.New(slog.DiscardHandler),
	}, handlers)
	c.must(err)

	exited := make(chan struct{})
	go func() {
		defer close(exited)
		c.t.Log("the worker has exited:", w.Run(c.t.Context()))
	}()
	c.t.Cleanup(func() { <-exited })
	return exited
}

// await waits until the output of each command matches a pattern, and returns all of it.
func (c keyCluster) await(pattern string, commands ...string) (all string) {
	c.t.Helper()
	for _, command := range commands {
		harness.EventuallySucceeds(c.t, 90*time.Second, command+" says "+pattern, func() error {
			out, err := c.TryCLI(nil, strings.Fields(command)...)
			if regexp.MustCompile(pattern).MatchString(out) {
				all += out + "\n"
				return nil
			}

			harness.Pause(c.t, 3*time.Second)
			return errors.Join(err, errors.New(out))
		})
	}
	return all
}

func (c keyCluster) wantMetrics(address string, patterns ...string) {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet,
		"http://"+address+"/metrics", nil)
	c.must(err)
	resp, err := harness.HTTPClient(c.t).Do(req)
	c.must(err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	c.must(err)
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).Match(body) {
			c.t.Errorf("no metric matches %s", pattern)
		}
	}
}

func TestRejectedKeysAreNamed(t *testing.T) { simulated.Run(t, testRejectedKeysAreNamed) }

func testRejectedKeysAreNamed(t *testing.T) {
	var metrics string
	c := startKeyCluster(t, func(a *harness.Agent) {
		if a.Role == "control" {
			metrics = net.JoinHostPort(cmp.Or(a.IP, "127.0.0.1"), strconv.Itoa(harness.FreePort(t)))
			a.Env = append(a.Env, "FAIRLEAD_AGENT_METRICS_LISTEN="+metrics)
		}
	})
	expired := c.createKey("--scope submit --lifetime 1s --description web-2026")

	// Neither a stranger with most of a secret nor a customer's forgotten script is a problem.
	stranger := c.submit(expired[:len(expired)-1], 10)
	_ = c.submit(c.createKey("--scope submit --lifetime 1s --tenant acme"), 10)
	harness.Pause(t, 10*time.Second)
	if out := c.CLI(nil, "top"); !strings.HasPrefix(out, "✓") {
		t.Error(out)
	}

	if err := c.submit(expired, 10); err == nil || err.Error() != stranger.Error() {
		t.Errorf("the caller is told %v, and a stranger %v", err, stranger)
	}
	c.await(`API key web-2026 has expired; 20 calls were rejected(?s:.*)key create --scope submit`,
		"status", "top", "explain", "problem list -o wide")
	c.wantMetrics(metrics, `fairlead_health_problem{.*rejected_keys.*critical.*} 20\n`,
		`fairlead_api_key_rejections_total{.*platform.*expired.*} 20\n`)

	_ = c.submit(c.createKey("--scope read --description reports"), 3)
	c.await("API key reports lacks the scope submit; 6 calls", "status")
	c.await(`\A✓ `, "status")

	control := c.Agent("control-1")
	if log := control.Process.Output(); strings.Count(log, "web-2026") != 1 {
		t.Errorf("want one line about the key:\n%s", log)
	}

	control.Process.Kill()
	control.Launch()
	c.await(`expired +\S+ +- +web-2026(?s:.*)live +\S+ +\d\S+ +reports`, "key list")
}

func TestRevokedWorkersKeyIsNamed(t *testing.T) { simulated.Run(t, testRevokedWorkersKeyIsNamed) }

func testRevokedWorkersKeyIsNamed(t *testing.T) {
	c := startKeyCluster(t, nil)
	secret, acme := c.createKey("--scope work --description pool"), string(c.ClientConfig("acme").Token)
	exited := c.work(secret, time.Millisecond)
	c.CLI(nil, "job", "submit", "op", "--token", acme, "--wait")

	c.CLI(nil, "key", "revoke", secret)
	<-exited
	c.must(c.submit(acme, 5))
	harness.Pause(t, 90*time.Second)

	out := c.await("API key pool was revoked", "status", "top", "explain", "explain acme")
	if strings.Contains(out, "Start a worker") || strings.Contains(out, "--exec") {
		t.Errorf("the advice is to start workers:\n%s", out)
	}

	c.work(c.createKey("--scope work"), time.Millisecond)
	c.await(`\A✓ `, "status")
}

func TestARevokedKeyIsNamedBesideOtherWorkers(t *testing.T) {
	simulated.Run(t, testARevokedKeyIsNamedBesideOtherWorkers)
}

func testARevokedKeyIsNamedBesideOtherWorkers(t *testing.T) {
	c := startKeyCluster(t, nil)
	secret := c.createKey("--scope work --description reports")
	acme := string(c.ClientConfig("acme").Token)
	c.work(c.createKey("--scope work --description mail"), time.Millisecond)
	exited := c.workOn("report", secret, time.Millisecond)
	c.CLI(nil, "job", "submit", "report", "--token", acme, "--wait")

	c.CLI(nil, "key", "revoke", secret)
	<-exited
	c.CLI(nil, "job", "submit", "report", "--token", acme)
	harness.Pause(t, 5*time.Minute)

	out := c.await("API key reports was revoked", "status", "explain", "explain acme", "problem list")
	if strings.Contains(out, "misspell") {
		t.Errorf("the advice is to look for a misspelling:\n%s", out)
	}

	c.workOn("report", c.createKey("--scope work"), time.Millisecond)
	c.await(`\A✓ [^•]*\z`, "status")
}

func TestExpiriesAreProblems(t *testing.T) { simulated.Run(t, testExpiriesAreProblems) }

func testExpiriesAreProblems(t *testing.T) {
	chain, key := filepath.Join(t.TempDir(), "chain"), filepath.Join(t.TempDir(), "key")
	issue := func(at time.Time) {
		ca, err := identity.CreateCA("public", at)
		if err != nil {
			t.Fatal(err)
		}

		issued, err := ca.Issue(identity.Request{
			Identity: identity.Identity{Role: identity.RoleGateway, Name: "public"},
			Hosts:    []string{"jobs.example.com"}, Lifetime: time.Hour,
		}, at)
		if err := errors.Join(err, identity.WriteSecret(chain, issued.Certificate),
			identity.WriteSecret(key, issued.Key)); err != nil {
			t.Fatal(err)
		}
	}

	issue(time.Now().Add(-2 * time.Hour))
	c := startKeyCluster(t, func(a *harness.Agent) {
		if a.Name == "gateway-2" {
			a.Env = append(a.Env,
				"FAIRLEAD_AGENT_TLS_CERT_FILE="+chain, "FAIRLEAD_AGENT_TLS_KEY_FILE="+key)
		}
	})
	secret := c.createKey("--scope submit --lifetime 336h1s --description web")
	c.await("certificate of gateway-2 has expired(?s:.*)API key web expires in 13 d",
		"status", "explain")

	issue(time.Now())
	c.CLI(nil, "key", "revoke", secret)
	c.await(`\A✓ `, "status")
}

func TestExplainNamesHeldSlots(t *testing.T) { simulated.Run(t, testExplainNamesHeldSlots) }

func testExplainNamesHeldSlots(t *testing.T) {
	c := startKeyCluster(t, nil)
	c.work(c.createKey("--scope work"), 5*time.Second)
	c.CLI(nil, "tenant", "update", "acme", "--slo", "interactive=99%,30s")
	c.CLI(nil, "tenant", "create", "globex")
	c.must(c.submit(c.createKey("--scope submit --tenant globex"), 1))

	c.must(c.submit(string(c.ClientConfig("acme").Token), 100))
	c.await(`Held back: +\d of \d+ slots`, "status -o wide") // no job is late yet
	c.await(`The free slots are held for other jobs`, "explain", "explain acme")
}
