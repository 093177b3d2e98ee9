package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// fairlead is fairlead dev or a cluster, with the default policy and an SDK client for each tenant.
type fairlead struct {
	options      options
	server       *server
	ready        time.Time
	addr, caFile string
	cells        int
	keys         map[string]client.Token
	tenants      []*client.Client
	operation    string // of the jobs submitted
	spread       bool   // each caller is a tenant of its own
}

func tenantName(i int) string { return fmt.Sprintf("tenant-%d", i) }

// unlimitedRate returns the settings that lift the request rate limit, which would cap one tenant's
// submissions on a fast machine. command is DEV or AGENT.
func unlimitedRate(command string) []string {
	prefix := "FAIRLEAD_" + command + "_LIMITS_REQUEST_"
	return []string{prefix + "RATE=1000000", prefix + "BURST=1000000"}
}

func startFairlead(ctx context.Context, o options, s *server, name string) (queue, error) {
	f := &fairlead{options: o, server: s, addr: s.addr(), operation: operation}
	f.spread = name == sysTenants || name == sysClients
	s.env = append(unlimitedRate("DEV"), o.env...)
	if err := f.launch(ctx); err != nil {
		return nil, err
	}
	f.ready = time.Now()
	switch name {
	case sysCalls:
		return dialCalls(s, f.config(tenantName(0)))
	case sysTenants:
		return f, f.shareClient(callers)
	}
	return f, f.clientEach()
}

// clientEach makes a client with its own API key and connection for each of the first tenants.
func (f *fairlead) clientEach() error {
	f.tenants = nil
	for i := range callers {
		c, err := client.New(f.config(tenantName(i)))
		if err != nil {
			return err
		}
		f.server.onClose(c.Close)
		f.tenants = append(f.tenants, c)
	}
	return nil
}

// shareClient makes one client for n tenants, like an application that serves them all.
func (f *fairlead) shareClient(n int) error {
	c, err := client.New(f.config("application"))
	if err != nil {
		return err
	}
	f.server.onClose(c.Close)
	f.tenants = nil
	for i := range n {
		f.tenants = append(f.tenants, c.ForTenant(tenantName(i)))
	}
	return nil
}

// launch starts the process and waits until its cell answers.
func (f *fairlead) launch(ctx context.Context) error {
	binary, err := filepath.Abs(f.options.binary)
	if err != nil {
		return err
	}
	cmd := f.server.command(ctx, binary, "dev", "--dir", "state", "--listen", f.server.addr())
	for i := range callers {
		cmd.Args = append(cmd.Args, "--sample-tenant", tenantName(i))
	}
	return f.server.start(ctx, cmd, func() error {
		if err := f.readKeys(); err != nil {
			return err
		}
		_, err := f.readyJobs(ctx)
		return err
	})
}

func (f *fairlead) readKeys() error {
	text, err := os.ReadFile(filepath.Join(f.server.dir, "state", "credentials.json"))
	if err != nil {
		return err
	}
	var file struct {
		Keys []struct{ Name, Secret string }
	}
	if err := json.Unmarshal(text, &file); err != nil {
		return err
	}
	f.keys = map[string]client.Token{}
	for _, k := range file.Keys {
		f.keys[k.Name] = client.Token(k.Secret)
	}
	return nil
}

func (f *fairlead) config(key string) client.Config {
	cfg := client.Config{Addr: f.addr, CAFile: f.caFile, Token: f.keys[key]}
	if f.options.remote {
		cfg.CompressBytesMin = 8 << 10 // the default for any address but loopback
	}
	return cfg
}

func (f *fairlead) readyJobs(ctx context.Context) (int, error) {
	conn, err := client.Dial(f.config("admin"))
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	service := fairleadv1connect.NewStatusServiceClient(conn.HTTP, conn.URL, conn.Options...)
	status, err := service.GetStatus(ctx, &fairleadv1.GetStatusRequest{})
	return int(status.GetJobs().GetReady()), err
}

func (f *fairlead) submit(ctx context.Context, from sender, payloads ...[]byte) error {
	c := f.tenants[from.tenant]
	if f.spread {
		c = f.tenants[from.caller]
	}
	jobs := make([]client.Job, len(payloads))
	for i, p := range payloads {
		jobs[i] = client.Job{Operation: f.operation, Payload: client.JSON(json.RawMessage(p))}
	}
	if len(jobs) == 1 {
		_, err := c.Submit(ctx, jobs[0])
		return err
	}
	_, err := c.SubmitAll(ctx, jobs)
	return err
}

func (f *fairlead) work(ctx context.Context, slots int, handle func([]byte)) error {
	registry := worker.NewRegistry()
	err := registry.Add(operation, func(_ context.Context, t *worker.Task) (client.Payload, error) {
		handle(t.Payload.Body())
		return client.Payload{}, nil
	})
	if err != nil {
		return err
	}
	return parallel(ctx, max(1, f.cells), func(ctx context.Context, i int) error {
		cfg := worker.Config{
			Client: f.config("worker"), Slots: slots, Logger: slog.New(slog.DiscardHandler),
			Prefetch: f.options.prefetch, PrefetchTime: f.options.prefetchTime,
		}
		if f.cells > 1 {
			cfg.Cell = cellName(i) // each cell has a worker of its own
		}
		w, err := worker.New(cfg, registry)
		if err != nil {
			return err
		}
		return w.Run(ctx)
	})
}
