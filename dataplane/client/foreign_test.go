package client

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// foreignAnswers are responses from common proxies and unrelated servers.
func foreignAnswers() map[string]struct {
	status  int
	header  map[string]string
	body    string
	want    string // in the message
	unknown bool
} {
	type answer = struct {
		status  int
		header  map[string]string
		body    string
		want    string
		unknown bool
	}
	html := map[string]string{"Content-Type": "text/html", "Server": "nginx/1.24"}
	asJSON := map[string]string{"Content-Type": "application/json; charset=utf-8"}
	return map[string]answer{
		"no key": {
			401, html, "<html><head><title>401 Authorization Required</title>",
			`401 Unauthorized from nginx/1.24 (401 Authorization Required)`, false,
		},
		"forbidden": {
			403, asJSON, `{"message": "Forbidden"}`,
			`403 Forbidden ({"message": "Forbidden"})`, false,
		},
		"no route": {
			404,
			map[string]string{"Content-Type": "text/plain"},
			"default backend - 404\n",
			`404 Not Found (default backend - 404)`, false,
		},
		"too large": {413, html, "", "413 Request Entity Too Large from nginx", false},
		"too often": {
			429, map[string]string{"Retry-After": "3600"}, "", "429 Too Many Requests", false,
		},
		"not ours":   {400, asJSON, `{"code": 3, "message": "bad"}`, "400 Bad Request", false},
		"broken":     {500, html, "", "500 Internal Server Error", true},
		"no backend": {502, html, "", "502 Bad Gateway", true},
		"starting":   {503, nil, "upstream connect error", "503 Service Unavailable", true},
		"cut":        {504, html, "", "504 Gateway Timeout", true},
		"login": {
			302,
			map[string]string{"Location": "https://login.example.com/in?secret=1"},
			"",
			"302 Found to https://login.example.com/in and", false,
		},
		"a page": {200, html, "<title>Welcome\x1b[2J</title>", `(Welcome [2J)`, true},
	}
}

// A response that is not Fairlead's is retried, whatever its status. If it persists, the error
// names the sender.
func TestProxyErrorsAreRetried(t *testing.T) {
	for name, tt := range foreignAnswers() {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int64
			var times int64
			s := newFakeServer()
			url := serve(t, s, func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if calls.Add(1) > times {
						next.ServeHTTP(w, r)
						return
					}
					for name, value := range tt.header {
						w.Header().Set(name, value)
					}
					w.WriteHeader(tt.status)
					fmt.Fprint(w, tt.body)
				})
			})
			c, err := New(Config{
				Addr: url, RetryDelayMin: time.Microsecond, RetryDelayMax: time.Millisecond,
			})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			times = 5
			_, err = c.Submit(t.Context(), Job{Operation: "op"})
			if err != nil || calls.Load() != 6 || len(s.order) != 1 {
				t.Errorf("Submit = %v after %d calls, %d jobs", err, calls.Load(), len(s.order))
			}
			times = 1 << 60
			c.retry.repeatFor = 5 * time.Millisecond
			_, err = c.Submit(t.Context(), Job{Operation: "op"})
			foreign := (*ForeignError)(nil)
			if !errors.Is(err, ErrUnavailable) || !errors.As(err, &foreign) ||
				foreign.Status != tt.status || !strings.Contains(err.Error(), tt.want) ||
				strings.Contains(err.Error(), "secret") {
				t.Errorf("Submit = %v, want %s", err, tt.want)
			}
			if e := AsError(err); e.Unknown != tt.unknown || e.Reason != "" {
				t.Errorf("unknown %v, reason %q", e.Unknown, e.Reason)
			}
		})
	}
}
