// Package callback delivers webhooks, which the API calls callbacks. Start with [Poster.Post].
//
// Tenants choose the URLs, and the requests originate inside the operator's network. Every
// connection therefore goes to an address that the [Guard] allows, no redirect is followed, no
// proxy is used, and only a response's status and Retry-After header are read.
package callback

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/webhook"
)

// Config configures a Poster.
type Config struct {
	Guard Guard
	// Timeout limits one request, from name resolution to the response.
	Timeout time.Duration
	// Resolve and Dial default to the system's. Dial receives only addresses, never names.
	Resolve func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// Poster delivers webhooks. It is safe for concurrent use.
type Poster struct {
	cfg       Config
	transport *http.Transport
}

const (
	// responseBytesMax limits a response's headers, and how much of its body is drained to reuse
	// the connection.
	responseBytesMax = 16 << 10
	idleMax          = 256
	idlePerHostMax   = 8
	idleFor          = 30 * time.Second
)

// New returns a Poster, which the caller must close.
func New(cfg Config) *Poster {
	if cfg.Resolve == nil {
		cfg.Resolve = net.DefaultResolver.LookupNetIP
	}
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}

	p := &Poster{cfg: cfg}
	p.transport = &http.Transport{
		DialContext: p.dial, TLSHandshakeTimeout: cfg.Timeout, DisableCompression: true,
		MaxResponseHeaderBytes: responseBytesMax, MaxIdleConns: idleMax,
		MaxIdleConnsPerHost: idlePerHostMax, IdleConnTimeout: idleFor,
	}
	return p
}

// Close closes the connections that are idle.
func (p *Poster) Close() { p.transport.CloseIdleConnections() }

// Post is one webhook request.
type Post struct {
	ID, URL, Secret string
	// Authorization and SecondSecret are optional.
	Authorization, SecondSecret string
	Body                        []byte
}

// Outcome is the result of a delivery attempt.
type Outcome struct {
	// Error is empty if the receiver responded with 2xx. It is shown to the tenant.
	Error string
	// Fatal is set if a retry cannot succeed.
	Fatal bool
	// RetryAfter is the delay that the receiver requested.
	RetryAfter time.Duration
	// Throttled is set for 429, and for 503 with a delay. RetryAfter is then at least a second.
	Throttled bool
}

// Post makes one attempt.
func (p *Poster) Post(ctx context.Context, post Post) Outcome {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	key, badKey := webhook.Key(post.Secret)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, post.URL, bytes.NewReader(post.Body))
	if badKey != nil || err != nil {
		return Outcome{Error: "the URL or the secret is malformed", Fatal: true}
	}

	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "fairlead-callback")
	webhook.Sign(req.Header, key, post.ID, time.Now(), post.Body)
	if second, err := webhook.Key(post.SecondSecret); err == nil {
		webhook.AddSignature(req.Header, second, post.Body)
	}
	if post.Authorization != "" {
		req.Header.Set("Authorization", post.Authorization)
	}

	resp, err := p.transport.RoundTrip(req)
	if err != nil {
		return Outcome{Error: p.describe(err), Fatal: errors.Is(err, errNotAllowed)}
	}

	_, _ = io.CopyN(io.Discard, resp.Body, responseBytesMax) // only the status matters
	_ = resp.Body.Close()
	return outcomeOf(resp)
}

func outcomeOf(resp *http.Response) Outcome {
	code := resp.StatusCode
	if code/100 == 2 {
		return Outcome{}
	}

	o := Outcome{
		Error: fmt.Sprintf("the receiver responded with %d %s", code, http.StatusText(code)),
		Fatal: code == http.StatusGone,
	}
	if code/100 == 3 {
		o.Error += ", and redirects are not followed"
	}

	asked := resp.Header.Get(rejection.HeaderRetryAfter)
	o.RetryAfter, _ = rejection.ParseRetryAfter(asked, time.Now())
	if code == http.StatusTooManyRequests ||
		(code == http.StatusServiceUnavailable && o.RetryAfter > 0) {
		o.Throttled, o.RetryAfter = true, max(o.RetryAfter, time.Second)
	}
	return o
}

// describe explains why there was no response. The original error text would reveal the cell's
// addresses to a tenant, and the bytes sent by a port that does not speak HTTP.
func (p *Poster) describe(err error) string {
	var network net.Error
	switch {
	case errors.Is(err, errNotAllowed):
		return errNotAllowed.Error()
	case errors.Is(err, errNoAddress):
		return errNoAddress.Error()
	case errors.As(err, &network) && network.Timeout():
		return fmt.Sprintf("the receiver did not respond within %v", p.cfg.Timeout)
	case errors.Is(err, syscall.ECONNREFUSED):
		return "the receiver refused the connection"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "the receiver's certificate is expired, issued for another name, or signed by an " +
			"unknown authority"
	default:
		return "the connection to the receiver failed, or its response was not HTTP"
	}
}
