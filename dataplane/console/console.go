package console

import (
	"cmp"
	"context"
	"html/template"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
)

// Prefix is the path under which the console is served.
const Prefix = "/console/"

// The defaults of [Config].
const (
	RefreshDefault        = 2 * time.Second
	StreamsMaxDefault     = 64
	TenantPagesMaxDefault = 2
)

// policy is the content security policy. It allows only the console's own files, and no inline
// scripts, inline styles or frames.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// Config configures a [Console]. The zero value works.
type Config struct {
	// Name is shown at the top of every page, such as "production".
	Name string
	// SingleServer leaves the pages about cells and placement out of the menu.
	SingleServer bool
	// Refresh is the least time between two updates of an open page.
	Refresh time.Duration
	// StreamsMax limits live pages. It applies once to operators and once to all other users, and
	// one tenant gets an eighth of it. Further pages are marked as stale.
	StreamsMax int
	// TenantPagesMax limits the pages built concurrently for one tenant. Further requests wait.
	TenantPagesMax int
	// Logger is slog's default when nil.
	Logger *slog.Logger
}

// Caller is the signed-in user.
type Caller struct {
	// Name is shown beside the button that signs out.
	Name string
	// Tenant is empty unless the caller is bound to one tenant.
	Tenant cell.TenantID
	// Organization is empty unless the caller is bound to an organization's tenants.
	Organization cell.OrganizationID
	// Scopes are the names of the caller's scopes, such as read.
	Scopes []string
	// HTTP and URL reach the API with the caller's identity. All calls are unary.
	HTTP connect.HTTPClient
	URL  string
	// Token is sent back in the field "token" of every form that posts.
	Token string
	// RecordView audits a view of a job's "Payload" or "Logs", which is not shown if it fails.
	RecordView func(ctx context.Context, tenant cell.TenantID, what, job string) error
}

// Operator reports whether the caller may see the whole cluster.
func (c Caller) Operator() bool { return c.Tenant == "" && (c.has("operate") || c.has("admin")) }

func (c Caller) admin() bool { return c.Operator() && c.has("admin") }

func (c Caller) customer() bool { return c.Tenant != "" || c.Organization != "" }

func (c Caller) submits() bool { return c.admin() || c.has("submit") }

func (c Caller) changesJobs() bool { return c.Operator() || c.has("submit") }

func (c Caller) has(scope string) bool { return slices.Contains(c.Scopes, scope) }

type callerKey struct{}

// WithCaller returns the context of a request that c has made.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerFrom returns the caller that [WithCaller] has set.
func CallerFrom(ctx context.Context) (Caller, bool) {
	c, ok := ctx.Value(callerKey{}).(Caller)
	return c, ok
}

// Console is the handler of every path under [Prefix].
type Console struct {
	cfg     Config
	mux     *http.ServeMux
	streams *streams
	limiter *pageLimiter
	// templates are parsed for the first visitor, so that they do not delay a gateway's start.
	templates func() *template.Template
}

// New returns a console.
func New(cfg Config) *Console {
	cfg.Refresh = cmp.Or(cfg.Refresh, RefreshDefault)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	c := &Console{
		cfg:       cfg,
		mux:       http.NewServeMux(),
		streams:   newStreams(cmp.Or(cfg.StreamsMax, StreamsMaxDefault)),
		limiter:   newPageLimiter(cmp.Or(cfg.TenantPagesMax, TenantPagesMaxDefault)),
		templates: sync.OnceValue(parseTemplates),
	}
	c.mux.HandleFunc("GET "+Prefix+"static/{name}", serveStatic)

	for _, r := range routes() {
		c.mux.HandleFunc("GET "+Prefix+r.path, c.handle(r))
	}

	for name, a := range actions() {
		path := Prefix + "do/" + name
		c.mux.HandleFunc("GET "+path, c.handle(route{build: a.show}))
		c.mux.HandleFunc("POST "+path, c.handle(route{build: a.carryOut, timeout: replayTimeout}))
	}
	return c
}

// ServeHTTP implements [http.Handler].
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	c.mux.ServeHTTP(w, r)
}

// Close ends the event streams, which would hold up a server's shutdown.
func (c *Console) Close() { c.streams.close() }

// SignInPage holds the data of the sign-in page.
type SignInPage struct {
	// Problem says why the last attempt was rejected.
	Problem string
	// Next is the page to open after signing in.
	Next string
	// SSO offers OpenID Connect.
	SSO bool
}

// SignIn writes the page for signing in.
func (c *Console) SignIn(w http.ResponseWriter, status int, form SignInPage) {
	protect(w.Header())
	p := &page{template: "signin", status: status, Title: "Sign in", Unnamed: true, Data: form}
	p.Headline = "Sign in to Fairlead"
	if form.Problem != "" {
		p.Tone, p.Mark, p.Lead = toneBad, "Not signed in", sentence(form.Problem)
	}
	c.write(w, frame{page: p})
}

// Reject writes the error page for a request that is rejected before it reaches a page. The error's
// Connect code determines the status.
func (c *Console) Reject(w http.ResponseWriter, err error) {
	protect(w.Header())
	p := errorPage(err)
	p.Live = false
	c.write(w, frame{page: p})
}

func protect(h http.Header) {
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}
