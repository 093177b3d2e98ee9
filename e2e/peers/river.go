package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

type riverQueue struct {
	url    string
	client *river.Client[pgx.Tx]
}

type riverArgs struct {
	Payload json.RawMessage `json:"p"`
}

// Kind implements river.JobArgs.
func (riverArgs) Kind() string { return operation }

// postgresProgram looks where Debian installs PostgreSQL, and otherwise leaves it to PATH.
func postgresProgram(name string) string {
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name); len(found) > 0 {
		return found[len(found)-1]
	}
	return name
}

func startPostgres(ctx context.Context, s *server) (*pgxpool.Pool, error) {
	s.stopSignal = syscall.SIGQUIT // ends its children and frees its shared memory
	if os.Getuid() == 0 {          // PostgreSQL must run as an unprivileged user
		const nobody = 65534
		s.user = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(s.dir, nobody, nobody); err != nil {
			return nil, err
		}
	}
	password := rand.Text() // the directory keeps it from other users
	if err := os.WriteFile(filepath.Join(s.dir, "password"), []byte(password), 0o644); err != nil {
		return nil, err
	}
	out, err := s.command(ctx, postgresProgram("initdb"), "-D", "data", "-U", "bench", "-E", "UTF8",
		"--no-sync", "--auth", "md5", "--pwfile", "password").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("initdb: %w %s", err, out)
	}
	pool, err := pgxpool.New(ctx, fmt.Sprintf(
		"postgres://bench:%s@%s/postgres?sslmode=disable&pool_max_conns=16", password, s.addr()))
	if err != nil {
		return nil, err
	}
	s.onClose(pool.Close)
	cmd := s.command(ctx, postgresProgram("postgres"),
		"-D", "data", "-h", loopback, "-p", s.port, "-k", "")
	return pool, s.start(ctx, cmd, func() error { return pool.Ping(ctx) })
}

// riverConfig lets River fetch and notify as often as it can. By default it pauses for 100 ms.
func riverConfig() *river.Config {
	return &river.Config{
		FetchCooldown: time.Millisecond, FetchPollInterval: 10 * time.Millisecond,
		Logger: slog.New(slog.DiscardHandler),
	}
}

func startRiver(ctx context.Context, s *server) (queue, error) {
	pool, err := startPostgres(ctx, s)
	if err != nil {
		return nil, err
	}
	driver, cfg := riverpgxv5.New(pool), riverConfig()
	migrator, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: cfg.Logger})
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, err
	}
	c, err := river.NewClient(driver, cfg)
	return riverQueue{pool.Config().ConnString(), c}, err
}

// submit gives quiet tenants the higher priority, since River has no tenants.
func (q riverQueue) submit(ctx context.Context, from sender, payloads ...[]byte) error {
	opts := &river.InsertOpts{Priority: 2}
	if from.tenant > 0 {
		opts.Priority = 1
	}
	if len(payloads) == 1 {
		_, err := q.client.Insert(ctx, riverArgs{payloads[0]}, opts)
		return err
	}
	jobs := make([]river.InsertManyParams, len(payloads))
	for i, p := range payloads {
		jobs[i] = river.InsertManyParams{Args: riverArgs{p}, InsertOpts: opts}
	}
	_, err := q.client.InsertManyFast(ctx, jobs)
	return err
}

func (q riverQueue) work(ctx context.Context, slots int, handle func([]byte)) error {
	pool, err := pgxpool.New(ctx, q.url) // the worker must not wait for the callers' connections
	if err != nil {
		return err
	}
	defer pool.Close()
	cfg := riverConfig()
	cfg.Queues = map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: slots}}
	cfg.Workers = river.NewWorkers()
	run := func(_ context.Context, job *river.Job[riverArgs]) error {
		handle(job.Args.Payload)
		return nil
	}
	river.AddWorker(cfg.Workers, river.WorkFunc(run))
	w, err := river.NewClient(riverpgxv5.New(pool), cfg)
	if err != nil {
		return err
	}
	if err := w.Start(ctx); err != nil {
		return err
	}
	<-w.Stopped()
	return nil
}
