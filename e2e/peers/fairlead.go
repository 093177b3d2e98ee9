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

// fairlead is fairlead dev with its default policy, and an SDK client for each tenant.
type fairlead struct {
	options   options
	server    *server
	ready     time.Time
	keys      map[string]client.Token
	tenants   []*client.Client
	operation string // of the jobs submitted
	spread    bool   // each caller is a tenant of its own
}

func tenantName(i int) string { return fmt.Sprintf("tenant-%d", i) }

func startFairlead(ctx context.Context, o options, s *server, name string) (queue, error) {
	f := &fairlead{options: o, server: s, operation: operation}
	f.spread = name == sysTenants || name == sysClients
	// The default rate limit would cap what one tenant submits on a fast machine.
	s.env = []string{
		"FAIRLEAD_DEV_LIMITS_REQUEST_RATE=1000000", "FAIRLEAD_DEV_LIMITS_REQUEST_BURST=1000000",
	}
	s.env = append(s.env, o.env...)
	if err := f.launch(ctx); err != nil {
		return nil, err
	}
	f.ready = time.Now()
	switch name {
	case sysCalls:
		return dialCalls(s, f.config(tenantName(0)))
	case sysTenants:
		return f, f.shareClient()
	}
	for i := range callers {
		c, err := client.New(f.config(tenantName(i)))
		if err != nil {
			return nil, err
		}
		s.onClose(c.Close)
		f.tenants = append(f.tenants, c)
	}
	return f, nil
}

// shareClient makes one client for all tenants, as an application has that serves them all.
func (f *fairlead) shareClient() error {
	c, err := client.New(f.config("application"))
	if err != nil {
		return err
	}
	f.server.onClose(c.Close)
	for i := range callers {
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
	return client.Config{Addr: f.server.addr(), Token: f.keys[key]}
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
	answers, err := c.SubmitBatch(ctx, jobs)
	for _, a := range answers {
		if a.Err != nil {
			return a.Err
		}
	}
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
	w, err := worker.New(worker.Config{
		Client: f.config("worker"), Slots: slots, Logger: slog.New(slog.DiscardHandler),
		Prefetch: f.options.prefetch, PrefetchTime: f.options.prefetchTime,
	}, registry)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}
