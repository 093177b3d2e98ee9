package gateway

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// A connection above the limit gets an error in its own protocol. A closed connection frees its
// slot.
func TestExcessConnectionsGetAnError(t *testing.T) {
	for name, tt := range map[string]struct {
		tls       bool
		protocols func(*http.Protocols)
	}{
		"http/1.1":          {protocols: func(p *http.Protocols) { p.SetHTTP1(true) }},
		"h2c":               {protocols: func(p *http.Protocols) { p.SetUnencryptedHTTP2(true) }},
		"http/1.1 over tls": {tls: true, protocols: func(p *http.Protocols) { p.SetHTTP1(true) }},
		"h2":                {tls: true, protocols: func(p *http.Protocols) { p.SetHTTP2(true) }},
	} {
		t.Run(name, func(t *testing.T) {
			g := open(t, fakeDirectory{
				"a": tenantKey(cell.PermissionRead),
			}, func(c *Config) { c.ConnectionsMax = 1 })
			s := httptest.NewUnstartedServer(nil)
			s.Config = Server(g.Handler(http.HandlerFunc(func(
				w http.ResponseWriter, _ *http.Request,
			) {
				_, _ = io.WriteString(w, "served")
			})))
			s.Listener = g.Listener(s.Listener)
			s.EnableHTTP2 = true
			if tt.tls {
				s.StartTLS()
			} else {
				s.Start()
			}
			t.Cleanup(s.Close)
			call := func() (*http.Transport, int, string, string) {
				tr := &http.Transport{
					TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
					Protocols:       new(http.Protocols),
				}
				tt.protocols(tr.Protocols)
				r, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
					s.URL+fairleadv1connect.JobServiceGetJobProcedure, strings.NewReader("{}"))
				if err != nil {
					t.Fatal(err)
				}
				r.Header.Set("Authorization", "Bearer a")
				r.Header.Set("Content-Type", "application/json")
				resp, err := tr.RoundTrip(r)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				data, err := io.ReadAll(resp.Body)
				if err != nil {
					t.Fatal(err)
				}
				return tr, resp.StatusCode, string(data), resp.Header.Get("Retry-After")
			}
			first, status, text, _ := call()
			if status != http.StatusOK {
				t.Fatalf("the first: %d %s", status, text)
			}
			if _, status, text, after := call(); status != http.StatusServiceUnavailable ||
				!strings.Contains(text, LimitConnections) || after == "" {
				t.Errorf("one too many: %d, Retry-After %q, %s", status, after, text)
			}
			first.CloseIdleConnections()
			for until := time.Now().Add(10 * time.Second); ; {
				tr, status, text, _ := call()
				tr.CloseIdleConnections()
				if status == http.StatusOK {
					break
				}
				if time.Now().After(until) {
					t.Fatalf("after the first was closed: %d %s", status, text)
				}
			}
		})
	}
}

// The client is the last address that is not a trusted proxy. Earlier addresses could be forged.
func TestClientsBehindProxies(t *testing.T) {
	p, err := ParseProxies([]string{"10.0.0.0/8", "2001:db8:1::/48", "192.0.2.9"})
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		remote, plain, standard string
		want                    string
		forwarded               bool
	}{
		"no proxy": {
			remote: "198.51.100.1:9", plain: "203.0.113.1", want: "198.51.100.1",
		},
		"a proxy": {
			remote: "10.1.1.1:9", plain: "203.0.113.1", want: "203.0.113.1", forwarded: true,
		},
		"a proxy that says nothing": {remote: "10.1.1.1:9", want: "10.1.1.1"},
		"two proxies": {
			remote: "10.1.1.1:9", plain: "203.0.113.1, 10.2.2.2", want: "203.0.113.1",
			forwarded: true,
		},
		"made up": {
			remote: "10.1.1.1:9", plain: "1.2.3.4, 203.0.113.1", want: "203.0.113.1",
			forwarded: true,
		},
		"no address": {
			remote: "10.1.1.1:9", plain: "203.0.113.1, unknown", want: "10.1.1.1",
		},
		"with a port": {
			remote: "192.0.2.9:9", plain: "203.0.113.1:4711", want: "203.0.113.1", forwarded: true,
		},
		"the standard's": {
			remote:   "10.1.1.1:9",
			standard: `for=1.2.3.4;by=x, For="[2001:db8:7::9]:80";proto=https`,
			want:     "2001:db8:7::", forwarded: true,
		},
		"both agree": {
			remote: "10.1.1.1:9", plain: "203.0.113.1", standard: "for=203.0.113.1",
			want: "203.0.113.1", forwarded: true,
		},
		"both disagree": {
			remote: "10.1.1.1:9", plain: "203.0.113.1", standard: "for=203.0.113.2",
			want: "10.1.1.1",
		},
		"all are trusted": {
			remote: "10.1.1.1:9", plain: "10.7.7.7, 10.2.2.2", want: "10.7.7.7", forwarded: true,
		},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		r.RemoteAddr = tt.remote
		if tt.plain != "" {
			r.Header.Set("X-Forwarded-For", tt.plain)
		}
		if tt.standard != "" {
			r.Header.Set("Forwarded", tt.standard)
		}
		if got, forwarded := p.client(r); got.String() != tt.want || forwarded != tt.forwarded {
			t.Errorf("%s: %v, forwarded %v", name, got, forwarded)
		}
	}
	if _, err := ParseProxies([]string{"10.0.0.0/33"}); err == nil {
		t.Error("an invalid network was accepted")
	}
}

// Behind a trusted proxy, each forwarded address has its own limit.
func TestForwardedAddressesAreCounted(t *testing.T) {
	proxies, err := ParseProxies([]string{"10.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	g := open(t, fakeDirectory{}, func(c *Config) { c.Proxies, c.ConnectionsPerIPMax = proxies, 2 })
	enter := func(who string) (func(), error) {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		r.RemoteAddr = "10.0.0.1:80"
		r.Header.Set("X-Forwarded-For", who)
		_, leave, err := g.admitAddress(r)
		return leave, err
	}
	leave, err := enter("203.0.113.1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := enter("203.0.113.1"); err != nil {
		t.Error(err)
	}
	if _, err := enter("203.0.113.1"); err == nil ||
		!strings.Contains(err.Error(), LimitConnectionsPerIP) {
		t.Errorf("a third: %v", err)
	}
	if _, err := enter("203.0.113.2"); err != nil {
		t.Errorf("another address: %v", err)
	}
	leave()
	if _, err := enter("203.0.113.1"); err != nil {
		t.Errorf("after one has left: %v", err)
	}
	if g.origin(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}).IsValid() ||
		!g.origin(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 2)}).IsValid() {
		t.Error("a connection of the proxy counts as a user's, or one of another as the proxy's")
	}
}

// Invalid API keys are first delayed and then rejected. A valid key from the same address is still
// served.
func TestInvalidKeysDoNotSlowValidOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := open(t, fakeDirectory{"good": tenantKey(cell.PermissionRead)}, nil)
		gw := g.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		call := func(key string) (int, time.Duration) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost,
				fairleadv1connect.JobServiceGetJobProcedure, strings.NewReader("{}"))
			r.RemoteAddr = "192.0.2.7:1"
			r.Header.Set("Authorization", "Bearer "+key)
			r.Header.Set("Content-Type", "application/json")
			w, began := httptest.NewRecorder(), time.Now()
			gw.ServeHTTP(w, r)
			return w.Code, time.Since(began)
		}
		answers := map[int]int{}
		for range badKeysBurst * BadKeysRateDefault {
			if status, took := call("bad"); status != http.StatusUnauthorized || took != 0 {
				t.Fatalf("at first: %d after %v", status, took)
			}
		}
		type answer struct {
			status int
			took   time.Duration
		}
		all := make(chan answer)
		for range badKeysDelayedPerAddress {
			go func() {
				status, took := call("bad")
				all <- answer{status, took}
			}()
		}
		synctest.Wait()
		if status, took := call("bad"); status != http.StatusTooManyRequests || took != 0 {
			t.Errorf("above the limit of delayed requests: %d after %v", status, took)
		}
		if status, took := call("good"); status != http.StatusOK || took != 0 {
			t.Errorf("a good key of the same address: %d after %v", status, took)
		}
		for range badKeysDelayedPerAddress {
			a := <-all
			answers[a.status]++
			if a.took != badKeyDelay {
				t.Errorf("held for %v", a.took)
			}
		}
		if answers[http.StatusUnauthorized] != badKeysDelayedPerAddress {
			t.Errorf("answers by status: %v", answers)
		}
		time.Sleep(2 * badKeysBurst * time.Second)
		if status, took := call("bad"); status != http.StatusUnauthorized || took != 0 {
			t.Errorf("a while later: %d after %v", status, took)
		}
	})
}

// All of a tenant's API keys share one rate limit, and calls are charged by their work. Other
// tenants are unaffected.
func TestRates(t *testing.T) {
	terms := func(tenant cell.TenantID) (own tenancy.Terms) {
		if tenant == "small" {
			own.Set(tenancy.TermRequestRate, 10)
		}
		return own
	}
	r, err := NewRates(100, 200, terms)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1000, 0)
	taken := func(tenant cell.TenantID, n wire.Procedure, bytes int64) int {
		for i := range 10_000 {
			if r.take(now, tenant, n, bytes) != nil {
				return i
			}
		}
		return -1
	}
	if got := taken("acme", wire.Procedure{}, 0); got != 200 {
		t.Errorf("%d cheap requests", got)
	}
	if got := taken("lists", wire.Procedure{Units: 50}, -1); got != 4 {
		t.Errorf("%d lists", got)
	}
	if got := taken("bytes", wire.Procedure{}, 4<<20); got != 1 {
		t.Errorf("%d full requests", got)
	}
	if got := taken("small", wire.Procedure{}, 0); got != 20 {
		t.Errorf("a tenant with its own terms was allowed %d requests, want 20", got)
	}
	if got := taken("", wire.Procedure{Units: 50}, 4<<20); got != -1 {
		t.Errorf("%d requests of the platform", got)
	}
	now = now.Add(time.Second)
	if got := taken("acme", wire.Procedure{}, 0); got != 100 {
		t.Errorf("%d more a second later", got)
	}
	r.charge(now, "late", 300*unitBytes)
	if got := taken("late", wire.Procedure{}, 0); got != 0 {
		t.Errorf("%d requests passed after a highly compressed one", got)
	}
	if _, err := NewRates(0, 1, nil); err == nil {
		t.Error("NewRates accepted a rate of 0")
	}
}
