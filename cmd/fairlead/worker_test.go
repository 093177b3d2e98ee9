package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/runcmd"
	"github.com/fairlead/fairlead/dataplane/worker"
)

// An explicit prefetch stays fixed, although the default adapts.
func TestWorkerFlagsReachTheSDK(t *testing.T) {
	type settings struct {
		prefetch int
		time     time.Duration
		plain    bool
	}
	for flags, want := range map[string]settings{
		"":                                 {2, worker.PrefetchTimeDefault, false},
		"--prefetch 2":                     {2, 0, false},
		"--prefetch-time 0":                {2, 0, false},
		"--prefetch 5 --prefetch-time 1ms": {5, time.Millisecond, false},
		"--plain-calls":                    {2, worker.PrefetchTimeDefault, true},
	} {
		a := &cli.App{Err: io.Discard}
		cmd := runcmd.WorkerCommand(a)
		if err := cmd.ParseFlags(strings.Fields(flags)); err != nil {
			t.Fatal(err)
		}
		l, err := config.Load(cmd.Flags(), "")
		if err != nil {
			t.Fatal(err)
		}
		cfg := runcmd.WorkerConfig(a, l, cli.Target{})
		if got := (settings{cfg.Prefetch, cfg.PrefetchTime, cfg.Client.PlainCalls}); got != want {
			t.Errorf("with %q: got %+v, want %+v", flags, got, want)
		}
	}
}
