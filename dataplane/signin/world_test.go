package signin

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/console"
	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const site = "https://jobs.example.com"

// world is a browser, and two gateways behind a load balancer that takes them in turn.
type world struct {
	t         testing.TB
	keys      sync.Map // from hash to cell.Caller
	secrets   [][]byte
	servers   [2]*Server
	turn      int
	browser   *http.Client
	cookies   []*http.Cookie // all that were set
	audit     []string
	auditAway bool
}

func newWorld(t testing.TB, provider *OIDC) *world {
	w := &world{t: t, secrets: [][]byte{[]byte("first")}}
	for _, c := range []cell.Caller{
		{Key: "operator", Permissions: []cell.Permission{cell.PermissionOperate}},
		{Key: "worker", Permissions: []cell.Permission{cell.PermissionWork}},
		{Key: "acme", Tenant: "acme", Permissions: []cell.Permission{cell.PermissionRead}},
	} {
		w.keys.Store(hashOf(c.Key), c)
	}
	door := must(gateway.New(gateway.DefaultConfig(), w))
	empty := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/proto")
	})
	for i := range w.servers {
		w.servers[i] = must(New(Config{
			Pages: fakePages{}, Gateway: door, API: door.Handler(empty), Audit: w, URL: site,
			Secrets: func() [][]byte { return w.secrets }, File: filepath.Join(t.TempDir(), "sign-outs"),
			OIDC: provider, LooksPerHour: 2, Logger: slog.New(slog.DiscardHandler),
		}))
	}
	w.browser = &http.Client{Transport: w, Jar: must(cookiejar.New(nil))}
	return w
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func hashOf(key string) [sha256.Size]byte { return gateway.Secret("flk_" + key).Hash() }

func (w *world) Lookup(hash [sha256.Size]byte) (cell.Caller, bool) {
	v, _ := w.keys.Load(hash)
	c, ok := v.(cell.Caller)
	return c, ok
}

func (w *world) RecordAccess(
	_ context.Context, key string, tenant cell.TenantID, calls map[string]int64,
) error {
	if w.auditAway {
		return errors.New("no leader")
	}
	w.audit = append(w.audit, fmt.Sprintf("%s %s %v", key, tenant, calls))
	return nil
}

// RoundTrip reaches the gateways and the fake provider, and nothing else.
func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	if p := w.servers[0].provider; p != nil && "http://"+r.URL.Host == p.Issuer {
		return http.DefaultTransport.RoundTrip(r)
	}
	if "https://"+r.URL.Host != site {
		return nil, fmt.Errorf("the browser was sent to %s", r.URL)
	}
	w.turn++
	recorder := httptest.NewRecorder()
	w.servers[w.turn%2].ServeHTTP(recorder, r.Clone(r.Context()))
	resp := recorder.Result()
	w.cookies = append(w.cookies, resp.Cookies()...)
	return resp, nil
}

// visit gets a path, or posts a form to it, and returns the last answer's status and text.
func (w *world) visit(path string, form url.Values, header ...string) string {
	method := map[bool]string{true: http.MethodGet, false: http.MethodPost}[form == nil]
	r := must(http.NewRequestWithContext(w.t.Context(), method, site+strings.TrimPrefix(path, site),
		strings.NewReader(form.Encode())))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if header != nil {
		r.Header.Set(header[0], header[1])
	}
	resp, err := w.browser.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer resp.Body.Close()
	return fmt.Sprintf("%d %s", resp.StatusCode, must(io.ReadAll(resp.Body)))
}

func (w *world) signIn(key string) string {
	return w.visit(pathSignIn, url.Values{"key": {"\ufeffflk_" + key + "\r\n"}})
}

func (w *world) token() url.Values {
	return url.Values{"token": {strings.TrimPrefix(w.visit("/console/token", nil), "200 ")}}
}

func (w *world) want(got, prefix string) {
	w.t.Helper()
	if !strings.HasPrefix(got, prefix) {
		w.t.Errorf("got %q, want %q...", got, prefix)
	}
}

// fakePages says who visits, and what the gateway answers to an operator's call of theirs.
type fakePages struct{}

func (fakePages) SignIn(w http.ResponseWriter, status int, form console.SignInPage) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "form for %s: %s", form.Next, form.Problem)
}

func (fakePages) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, _ := console.CallerFrom(r.Context())
	switch r.URL.Path {
	case "/console/token":
		fmt.Fprint(w, c.Token)
	case "/console/events":
		<-r.Context().Done()
	case "/console/payload":
		fmt.Fprint(w, c.RecordView(r.Context(), "globex", "Payload", "job_1"))
	default:
		answer := "ok"
		audit := rpc.NewAuditServiceClient(c.HTTP, c.URL)
		if _, err := audit.ListAudit(r.Context(), &pb.ListAuditRequest{}); err != nil {
			answer = connect.CodeOf(err).String()
		}
		fmt.Fprintf(w, "%s as %s %v@%s: %s", r.URL.RequestURI(), c.Name, c.Scopes, c.Tenant, answer)
	}
}
