package agent

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// testDev is a development server with the tenant acme. It stops when the test ends.
type testDev struct {
	*Agent
	t    *testing.T
	cfg  Config
	keys map[string]string // secrets by name
	http *http.Client      // shared by the server's clients
}

// startDev starts a server. change edits its configuration, unless it is nil.
func startDev(t *testing.T, change func(*Config)) *testDev {
	d := &testDev{t: t, cfg: DefaultConfig(t.TempDir(), "127.0.0.1:0")}
	d.cfg.SampleTenants = []string{"acme"}
	d.cfg.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	if change != nil {
		change(&d.cfg)
	}
	d.start()
	t.Cleanup(d.stop)
	return d
}

func (d *testDev) start() {
	started, err := Start(d.t.Context(), d.cfg)
	check(d.t, err)
	d.Agent, d.keys = started, map[string]string{}
	for _, k := range d.Credentials().Keys {
		d.keys[k.Name] = k.Secret
	}
	d.http, err = client.NewHTTPClient(d.Addr(), client.ProtocolAuto, nil)
	check(d.t, err)
}

func (d *testDev) stop() {
	if d.serving() {
		d.http.CloseIdleConnections() // the server would wait a second for them
		check(d.t, d.Close())
	}
}

// restart starts a new server on the same directory, at another address.
func (d *testDev) restart() {
	d.stop()
	d.start()
}

// as returns a client configuration that uses the named API key.
func (d *testDev) as(key string) client.Config {
	return client.Config{Addr: d.Addr(), Token: client.Token(d.keys[key]), HTTPClient: d.http}
}

func (d *testDev) client(key string) *client.Client {
	c, err := client.New(d.as(key))
	check(d.t, err)
	d.t.Cleanup(c.Close)
	return c
}

// tenants returns an operator's client of the tenant service.
func (d *testDev) tenants() fairleadv1connect.TenantServiceClient {
	conn, err := client.Dial(d.as("admin"))
	check(d.t, err)
	return fairleadv1connect.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
}

// startEchoWorker runs a worker that returns the payload of each echo job, until the test ends.
func (d *testDev) startEchoWorker() {
	reg := worker.NewRegistry()
	check(d.t, reg.Add("echo", func(_ context.Context, task *worker.Task) (client.Payload, error) {
		return task.Payload, nil
	}))
	w, err := worker.New(worker.Config{Client: d.as("worker"), Slots: 6}, reg)
	check(d.t, err)
	done := make(chan error, 1)
	go func() { done <- w.Run(d.t.Context()) }()
	d.t.Cleanup(func() { check(d.t, <-done) })
}

// wait returns a job of acme once it has finished.
func (d *testDev) wait(id string) *fairleadv1.Job {
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	job, err := d.client("acme").Wait(ctx, id)
	check(d.t, err)
	return job
}

// fetch posts body as JSON, or gets the URL without one. headers are names and values in turn.
func fetch(t *testing.T, url, body string, headers ...string) (int, string) {
	t.Helper()
	method := http.MethodGet
	if body != "" {
		method, headers = http.MethodPost, append(headers, "Content-Type", "application/json")
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	check(t, err)
	req.Close = true
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, string(text)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
