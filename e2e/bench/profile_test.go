package bench

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
)

// BenchmarkProfile prints where the server's CPU time goes. Each workload runs alone, so that
// neither the echo nor the filling of a backlog is in its profile.
func BenchmarkProfile(b *testing.B) {
	only := regexp.MustCompile(*flagOnly)
	dir := cmp.Or(*flagProfile, b.TempDir())
	if err := os.MkdirAll(dir, 0o755); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		var profiles []profile
		for _, w := range profiledWorkloads() {
			if only.MatchString(w.name) {
				isolated(b, func(tb testing.TB) { profiles = append(profiles, w.profile(tb, dir)) })
			}
		}
		if len(profiles) == 0 {
			b.Fatalf("-speed.only %q matches no workload", only)
		}
		if err := printShares(os.Stdout, profiles); err != nil {
			b.Fatal(err)
		}
	}
}

// profiledWorkload prepares a server, and returns the part to profile, which counts its jobs.
type profiledWorkload struct {
	name    string
	prepare func(testing.TB, *server) func() float64
}

func profiledWorkloads() []profiledWorkload {
	repeated := func(name string, newLoad func(testing.TB, *server) load) profiledWorkload {
		return profiledWorkload{name, func(tb testing.TB, s *server) func() float64 {
			l := newLoad(tb, s)
			l.run(tb, sliceTime)
			return func() float64 { return l.run(tb, *flagTime).operations }
		}}
	}
	const h2c, http1 = client.ProtocolHTTP2, client.ProtocolHTTP1
	return []profiledWorkload{
		repeated("submit-h2c", func(tb testing.TB, s *server) load {
			return s.submit(tb, s.API, h2c)
		}),
		repeated("submit-http1", func(tb testing.TB, s *server) load {
			return s.submit(tb, s.API, http1)
		}),
		repeated("sdk-h2c", func(tb testing.TB, s *server) load { return s.coalesced(tb, h2c) }),
		repeated("sdk-http1", func(tb testing.TB, s *server) load {
			return s.coalesced(tb, http1)
		}),
		repeated("tenants", func(tb testing.TB, s *server) load { return s.spread(tb, false) }),
		repeated("batch", func(tb testing.TB, s *server) load { return s.batches(tb, callers) }),
		{"backlog", func(tb testing.TB, s *server) func() float64 {
			jobs := int(flagTime.Seconds()*25_000) + 1
			s.fill(tb, jobs)
			return func() float64 { return s.drain(tb, jobs).operations }
		}},
		{"start", func(tb testing.TB, s *server) func() float64 {
			jobs := int(flagTime.Seconds()*startsPerSecond) + 1
			return func() float64 { return float64(len(s.starts(tb, jobs))) }
		}},
	}
}

func (w profiledWorkload) profile(tb testing.TB, dir string) profile {
	tb.Helper()
	path, s := filepath.Join(dir, w.name+".pprof"), startServer(tb)
	run := w.prepare(tb, s)
	before := s.ask(tb, profileStart+path)
	p := profile{name: w.name, jobs: run()}
	p.cpu = s.ask(tb, profileStop) - before
	cmd := exec.CommandContext(tb.Context(), "go", "tool", "pprof", "-traces",
		"-sample_index=0", path)
	cmd.Stderr = os.Stderr
	traces, err := cmd.Output()
	if err != nil {
		tb.Fatal(err)
	}
	p.samples, p.total = countSamples(string(traces))
	if p.total == 0 {
		tb.Fatalf("%s has no samples: raise -speed.time", path)
	}
	return p
}
