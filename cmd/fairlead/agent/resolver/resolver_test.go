package resolver

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// These addresses are reserved for documentation, and no test connects to them.
var (
	oldIP = netip.MustParseAddr("192.0.2.1")
	newIP = netip.MustParseAddr("192.0.2.2")
)

func answerAfter(delay time.Duration, ip netip.Addr) LookupFunc {
	return func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
		select {
		case <-time.After(delay):
			return []netip.Addr{ip}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func failWith(err error) LookupFunc {
	return func(context.Context, string, string) ([]netip.Addr, error) { return nil, err }
}

// restarted returns a resolver whose predecessor found a damaged file, and resolved the host peer
// to oldIP.
func restarted(t *testing.T, dns LookupFunc, gossiped ...netip.Addr) *Resolver {
	t.Helper()
	cfg := Config{
		DNS:    answerAfter(0, oldIP),
		Gossip: func(string) []netip.Addr { return gossiped },
		Path:   filepath.Join(t.TempDir(), "addresses"),
		Logger: slog.New(slog.DiscardHandler),
	}
	if err := os.WriteFile(cfg.Path, []byte(`[{"host": "pe`), 0o600); err != nil {
		t.Fatal(err)
	}
	before := Open(cfg)
	wantLookup(t, before, oldIP)
	before.Close()

	cfg.DNS = dns
	r := Open(cfg)
	t.Cleanup(r.Close)
	return r
}

func wantLookup(t *testing.T, r *Resolver, want ...netip.Addr) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*answerWait)
	defer cancel()
	if got, err := r.Lookup(ctx, "peer"); !slices.Equal(got, want) {
		t.Errorf("got %v with the error %v, want %v", got, err, want)
	}
}

func TestLookup(t *testing.T) {
	type ips = []netip.Addr
	hangs := answerAfter(time.Hour, newIP)
	notFound := failWith(&net.DNSError{IsNotFound: true})
	for name, c := range map[string]struct {
		dns            LookupFunc
		gossiped, want ips
	}{
		"DNS wins":                 {answerAfter(0, newIP), ips{oldIP}, ips{newIP}},
		"DNS hangs":                {hangs, nil, ips{oldIP}},
		"DNS fails":                {failWith(&net.DNSError{IsTemporary: true}), nil, ips{oldIP}},
		"the agent moved":          {hangs, ips{newIP}, ips{newIP, oldIP}},
		"a stopped agent's name":   {notFound, nil, nil},
		"a live agent has no name": {notFound, ips{newIP}, ips{newIP}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				wantLookup(t, restarted(t, c.dns, c.gossiped...), c.want...)
			})
		})
	}
}

func TestSlowAnswerServesLaterLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := restarted(t, answerAfter(5*time.Second, newIP))
		wantLookup(t, r, oldIP)
		<-time.After(6 * time.Second)
		wantLookup(t, r, newIP)
	})
}

func TestDialPassesAnAddressThatDropsPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want, _ := net.Pipe()
		dial := func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
			if ip == newIP {
				return want, nil
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}

		if got, err := dialFirst(t.Context(), []netip.Addr{oldIP, newIP}, dial); got != want {
			t.Errorf("got %v with the error %v, want the second connection", got, err)
		}
	})
}
