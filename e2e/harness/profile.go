package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/pprof"
	"runtime/trace"
	"time"
)

// ProfiledRole is the role that runs servers under FAIRLEAD_PROFILE. The test's package supplies
// it, so that other test binaries need not link the server.
const ProfiledRole = "profiled-server"

// ProfiledArgs is the argument of [ProfiledRole].
type ProfiledArgs struct {
	Dir, Listen, Policy, Profile string
	Tenants                      []string
}

func profileDir() string { return os.Getenv(profileEnv) }

// SaveTrace makes a server that runs under FAIRLEAD_PROFILE save the execution trace of its last
// seconds in that directory, for go tool trace. For any other server it does nothing.
func (s *Server) SaveTrace() {
	if profileDir() != "" {
		_ = s.process.Signal(signalTrace) // it may have ended
	}
}

// RecordFlight runs Go's flight recorder until ctx ends, and saves its trace at each signalTrace.
func RecordFlight(ctx context.Context, dir string) error {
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
