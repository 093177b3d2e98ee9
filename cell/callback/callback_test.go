package callback_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/callback"
	"github.com/fairlead/fairlead/proto/webhook"
)

const secret = "0123456789abcdef"

func networks(t *testing.T, texts ...string) []netip.Prefix {
	t.Helper()
	all, err := callback.ParseNetworks(texts)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// The test opens no connection: Allows only inspects the address.
func TestGuard(t *testing.T) {
	for name, c := range map[string]struct {
		guard            callback.Guard
		allowed, refused string
	}{
		"by default": {
			allowed: "8.8.8.8 172.32.0.1 2606:4700::1 ::ffff:8.8.8.8 64:ff9b::808:808",
			refused: "0.0.0.0 127.0.0.1 127.9.9.9 10.1.2.3 172.16.0.1 192.168.1.1 169.254.169.254 " +
				"100.100.100.200 168.63.129.16 224.0.0.1 255.255.255.255 :: ::1 fe80::1 fe80::1%eth0 " +
				"fd00:ec2::254 ff02::1 ::ffff:10.0.0.1 ::10.0.0.1 " +
				"64:ff9b::a00:1 64:ff9b:1::1 2002:a00:1:: 2001::1",
		},
		"in dev": {
			callback.Guard{Allow: callback.Local()},
			"127.0.0.1 ::1 172.17.0.2 8.8.8.8",
			"169.254.169.254 fd00:ec2::254",
		},
		"allowed by an operator": {
			callback.Guard{
				Allow: networks(t, "10.1.0.0/16"), Deny: networks(t, "10.1.2.3", "8.8.0.0/16"),
			},
			"10.1.2.4 8.9.0.1", "10.1.2.3 10.2.0.1 8.8.8.8 ::ffff:8.8.8.8 64:ff9b::808:808",
		},
	} {
		for want, list := range map[bool]string{true: c.allowed, false: c.refused} {
			for a := range strings.FieldsSeq(list) {
				if c.guard.Allows(netip.MustParseAddr(a)) != want {
					t.Errorf("%s: %s is allowed: %v", name, a, !want)
				}
			}
		}
	}
}

func TestCheck(t *testing.T) {
	for _, c := range [][3]string{
		{"https://example.com:8443/a?b", secret, ""},
		{"", secret, "c.url"},
		{"example.com/hook", secret, "c.url"},
		{"ftp://example.com", secret, "c.url"},
		{"https://example.com:70000", secret, "c.url"},
		{"https://me:word@example.com", secret, "c.url"},
		{"https://example.com/" + strings.Repeat("x", callback.URLBytesMax), secret, "c.url"},
		{"http://[::1]:7700", secret, "c.url"},
		{"https://example.com", secret[1:], "c.secret"},
		{"https://example.com", "whsec_" + secret + "!", "c.secret"},
	} {
		field := ""
		fault, ok := errors.AsType[*cell.FieldError](callback.Guard{}.Check("c", c[0], c[1]))
		if ok {
			field = fault.Field
		}
		if field != c[2] {
			t.Errorf("%.40q with %q: the field at fault is %q", c[0], c[1], field)
		}
	}
}

func post(t *testing.T, cfg callback.Config, url string) callback.Outcome {
	t.Helper()
	if cfg.Timeout == 0 {
		cfg.Timeout = time.Minute
	}
	p := callback.New(cfg)
	defer p.Close()
	return p.Post(t.Context(), callback.Post{
		ID: "job_1", URL: url, Secret: secret, Body: []byte("{}"),
	})
}

// The resolver and the dialer are fakes, so no connection is made.
func TestOnlyCheckedAddressesAreDialed(t *testing.T) {
	for resolved, want := range map[string][]string{
		"10.0.0.1 ::1":                  nil,
		"10.0.0.1 8.8.8.8 2606:4700::1": {"8.8.8.8:443", "[2606:4700::1]:443"},
	} {
		var dialed []string
		o := post(t, callback.Config{
			Resolve: func(context.Context, string, string) (all []netip.Addr, _ error) {
				for a := range strings.FieldsSeq(resolved) {
					all = append(all, netip.MustParseAddr(a))
				}
				return all, nil
			},
			Dial: func(_ context.Context, _, address string) (net.Conn, error) {
				dialed = append(dialed, address)
				return nil, errors.New("no route from 10.9.9.9")
			},
		}, "https://inner.example/hook")
		if !slices.Equal(dialed, want) || o.Fatal != (want == nil) || o.Error == "" ||
			strings.Contains(o.Error, "10.") {
			t.Errorf("%s: dialed %v, %+v", resolved, dialed, o)
		}
	}
}

func TestPost(t *testing.T) {
	var requests atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, _ := io.ReadAll(r.Body)
		if err := webhook.Verify(r.Header, secret, time.Now(), body); err != nil {
			t.Error(err)
		}
		switch r.URL.Path {
		case "/busy":
			w.Header().Set("Retry-After", "120.0")
			http.Error(w, "inner detail", http.StatusTooManyRequests)
		case "/gone":
			w.WriteHeader(http.StatusGone)
		case "/moved":
			http.Redirect(w, r, "/ok", http.StatusTemporaryRedirect)
		case "/slow":
			<-r.Context().Done()
		}
	}))
	defer receiver.Close()
	if o := post(t, callback.Config{}, receiver.URL); !o.Fatal || requests.Load() != 0 {
		t.Errorf("loopback by default: %+v after %d requests", o, requests.Load())
	}
	cfg := callback.Config{Guard: callback.Guard{Allow: callback.Local()}}
	for path, want := range map[string]callback.Outcome{
		"/ok": {},
		"/busy": {
			Error: "the receiver responded with 429 Too Many Requests", RetryAfter: 2 * time.Minute,
			Throttled: true,
		},
		"/gone": {Error: "the receiver responded with 410 Gone", Fatal: true},
		"/moved": {
			Error: "the receiver responded with 307 Temporary Redirect, " +
				"and redirects are not followed",
		},
	} {
		if got := post(t, cfg, receiver.URL+path); got != want {
			t.Errorf("%s: %+v, want %+v", path, got, want)
		}
	}
	cfg.Timeout = 50 * time.Millisecond
	if o := post(t, cfg, receiver.URL+"/slow"); o.Error == "" || o.Fatal {
		t.Errorf("a slow receiver: %+v", o)
	}
}

func TestCredentialsReachOnlyTheReceiver(t *testing.T) {
	const second, authorization = "fedcba9876543210", "Bearer open-sesame"
	var requests atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, _ := io.ReadAll(r.Body)
		unknown := webhook.NewSecret()
		for _, known := range []string{secret, second} {
			err := webhook.VerifyAny(r.Header, []string{unknown, known}, time.Now(), body)
			if err != nil {
				t.Error(err)
			}
		}
		if webhook.Verify(r.Header, unknown, time.Now(), body) == nil ||
			r.Header.Get("Authorization") != authorization {
			t.Errorf("the headers are %v", r.Header)
		}
		http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
	}))
	defer receiver.Close()
	p := callback.New(callback.Config{
		Guard: callback.Guard{Allow: callback.Local()}, Timeout: time.Minute,
	})
	defer p.Close()
	o := p.Post(t.Context(), callback.Post{
		ID: "job_1", URL: receiver.URL, Secret: secret, SecondSecret: second,
		Authorization: authorization,
	})
	if requests.Load() != 1 || o.Error == "" || strings.Contains(o.Error, "sesame") {
		t.Errorf("%+v after %d requests", o, requests.Load())
	}
}

func TestCheckCredentials(t *testing.T) {
	longest := strings.Repeat("sesame!!", webhook.AuthorizationBytesMax/8)
	for _, c := range [][3]string{
		{"", "", ""},
		{longest, secret, ""},
		{longest + "!", "", "c.authorization"},
		{"sesame\r\nX-Admin: 1", "", "c.authorization"},
		{"sesame\x00", "", "c.authorization"},
		{"sesame\u2028", "", "c.authorization"},
		{"sesame ", "", "c.authorization"},
		{"Authorization: sesame", "", "c.authorization"},
		{"", "sesame", "c.second_secret"},
	} {
		err := callback.CheckCredentials("c", c[0], c[1])
		fault, _ := errors.AsType[*cell.FieldError](err)
		if (err == nil) != (c[2] == "") ||
			err != nil && (fault.Field != c[2] || strings.Contains(err.Error(), "sesame")) {
			t.Errorf("%.40q with %q: %v", c[0], c[1], err)
		}
	}
}
