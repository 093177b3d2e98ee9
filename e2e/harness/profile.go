package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/pprof"
	"runtime/trace"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// serverRole is the role of a test binary that runs a server, to be profiled.
const serverRole = "harness-server"

type serverArgs struct {
	Dir, Listen, Policy, Profile string
	Tenants                      []string
}

func profileDir() string { return os.Getenv(profileEnv) }

// runServer runs the equivalent of fairlead dev under a profiler.
func runServer(ctx context.Context, text json.RawMessage) error {
	var args serverArgs
	if err := json.Unmarshal(text, &args); err != nil {
		return err
	}
	stop, err := Profile(args.Profile, "server")
	if err != nil {
		return err
	}
	if err := recordFlight(ctx, args.Profile); err != nil {
		return errors.Join(err, stop())
	}
	cfg := agent.DefaultConfig(args.Dir, args.Listen)
	cfg.SampleTenants = args.Tenants
	cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	policy, faults := agentconfig.Dev{Policy: args.Policy}.ReadPolicy()
	if len(faults) > 0 {
		return errors.Join(&setting.FaultsError{Faults: faults}, stop())
	}
	cfg.Leader.Sched, cfg.Leader.Costing = policy.Sched, policy.Costing
	cfg.Objects = policy.Objects
	a, err := agent.Start(ctx, cfg)
	if err != nil {
		return errors.Join(err, stop())
	}
	return errors.Join(a.Wait(ctx), a.Close(), stop())
}

// SaveTrace makes a server that runs under FAIRLEAD_PROFILE save the execution trace of its last
// seconds in that directory, for go tool trace. For any other server it does nothing.
func (s *Server) SaveTrace() {
	if profileDir() != "" {
		_ = s.process.Signal(signalTrace) // it may have ended
	}
}

// recordFlight runs Go's flight recorder until ctx ends, and saves its trace at each signalTrace.
func recordFlight(ctx context.Context, dir string) error {
	recorder := trace.NewFlightRecorder(trace.FlightRecorderConfig{MinAge: 3 * time.Second})
	if err := recorder.Start(); err != nil {
		return err
	}
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, signalTrace)
	go func() {
		defer recorder.Stop()
		for n := 1; ; n++ {
			select {
			case <-ctx.Done():
				return
			case <-asked:
			}
			var data bytes.Buffer
			_, err := recorder.WriteTo(&data)
			name := filepath.Join(dir, fmt.Sprintf("server-%d-%d.trace", os.Getpid(), n))
			if err = errors.Join(err, os.WriteFile(name, data.Bytes(), 0o600)); err != nil {
				fmt.Fprintln(os.Stderr, "saving a trace:", err)
			}
		}
	}()
	return nil
}

// Profile begins a CPU profile of this process in dir, named for the process's part and its id. It
// does nothing when dir is empty.
func Profile(dir, part string) (stop func() error, err error) {
	if dir == "" {
		return func() error { return nil }, nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.Create(filepath.Join(dir, fmt.Sprintf("%s-%d.pprof", part, os.Getpid())))
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}
