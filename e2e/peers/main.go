// Command peers measures Fairlead beside other job queues on one Linux machine, and prints each
// figure with its aim. README.md describes the workloads and how the peers are configured.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	binary, rows                            string
	rounds                                  int
	time, timeout, jobTime, prefetchTime    time.Duration
	backlog, waiting, tenants, payloadBytes int
	prefetch                                int
	alone                                   bool
	env                                     []string

	// These depend on the workload.
	documents [][]byte
	remote    bool
	cellEnv   []string // for a cluster's cell agents only
}

func main() {
	var o options
	flag.StringVar(&o.binary, "fairlead", "../../fairlead", "`path` of the binary to measure")
	flag.StringVar(&o.rows, "rows", strings.Join(workloadNames(), ","), "`workloads` to run")
	flag.IntVar(&o.rounds, "rounds", 3, "how often each comparison runs")
	flag.DurationVar(&o.time, "time", time.Second, "how long a rate is measured; a wait, twice that")
	flag.DurationVar(&o.timeout, "timeout", 5*time.Minute, "when to give up on one measurement")
	flag.DurationVar(&o.jobTime, "job-time", aimJobTime, "how long a job of the workload flood takes")
	flag.IntVar(&o.backlog, "backlog", 50_000, "`jobs` of the workload drain")
	flag.IntVar(&o.waiting, "waiting", aimWaiting, "`jobs` of the workload waiting")
	flag.IntVar(&o.tenants, "tenants", aimTenants, "`tenants` of the workload idle")
	flag.IntVar(&o.payloadBytes, "payload", 200, "`bytes` of a job's payload")
	flag.IntVar(&o.prefetch, "prefetch", 0, "Prefetch of Fairlead's worker")
	flag.DurationVar(&o.prefetchTime, "prefetch-time", 0, "PrefetchTime of Fairlead's worker")
	flag.BoolVar(&o.alone, "alone", false, "measure Fairlead without its peers")
	flag.Func("env", "`NAME=VALUE` for Fairlead's server; may be repeated", func(v string) error {
		o.env = append(o.env, v)
		return nil
	})
	flag.Parse()

	root := context.Background() //nolint:forbidigo // this is where the process begins
	var err error
	if addr := os.Getenv(echoEnv); addr != "" {
		err = serveEcho(addr)
	} else {
		err = run(root, o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func (o options) check() error {
	for name := range strings.SplitSeq(o.rows, ",") {
		if !slices.Contains(workloadNames(), name) {
			return fmt.Errorf("-rows has %q: choose from %v", name, workloadNames())
		}
	}
	switch {
	case flag.NArg() > 0:
		return fmt.Errorf("unexpected argument %q: select workloads with -rows", flag.Arg(0))
	case min(o.rounds, o.backlog, o.waiting, o.tenants) < 1:
		return errors.New("-rounds, -backlog, -waiting and -tenants must be at least 1")
	case o.time < 100*time.Millisecond:
		return errors.New("-time must be at least 100ms")
	case o.jobTime < 0 || o.jobTime > 20*time.Millisecond:
		return errors.New("-job-time must be 0s to 20ms, or the quiet tenants are a flood too")
	case o.payloadBytes < 32 || o.payloadBytes > 32768:
		return errors.New("-payload must be 32 to 32768")
	}
	if _, err := exec.LookPath(o.binary); err != nil {
		return fmt.Errorf("%w: run make build, or set -fairlead", err)
	}
	return nil
}

// run measures round by round, so that a slow minute of the machine affects all systems alike. A
// measurement that fails leaves a gap in the table.
func run(ctx context.Context, o options) error {
	if err := o.check(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	chosen := slices.DeleteFunc(workloads(), func(w workload) bool {
		return !slices.Contains(strings.Split(o.rows, ","), w.name)
	})
	all, errs := make(results, o.rounds), []error{}
	for round := range all {
		all[round] = map[key]float64{}
		for _, w := range chosen {
			for _, system := range w.systems {
				left := o.alone && !strings.HasPrefix(system, sysFairlead)
				if left || w.once && round < o.rounds-1 || ctx.Err() != nil {
					continue
				}
				began := time.Now()
				got, err := measure(ctx, o, w, system)
				for figure, value := range got {
					all[round][key{w.name, figure, system}] = value
				}
				fmt.Fprintf(os.Stderr, "round %d, %s, %s (%.1f s): %s\n",
					round+1, w.name, system, time.Since(began).Seconds(), describe(got, err))
				if err != nil && !errors.Is(err, exec.ErrNotFound) {
					errs = append(errs, fmt.Errorf("%s, %s: %w", w.name, system, err))
				}
			}
			slices.Reverse(w.systems) // no system always goes first
		}
	}
	return errors.Join(append(errs, all.print(os.Stdout, rows(o)))...)
}

// measure runs one workload on a fresh server.
func measure(ctx context.Context, o options, w workload, system string) (_ figures, err error) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	s, err := newServer()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	o.documents = newDocuments(cmp.Or(w.payloadBytes, o.payloadBytes))
	o.remote = w.remote
	s.syncDelay, s.network = w.syncDelay, w.network
	q, err := startSystem(ctx, o, s, system)
	if err != nil {
		return nil, err
	}
	return w.run(ctx, o, q)
}
