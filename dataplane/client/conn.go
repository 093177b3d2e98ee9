package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/dataplane/internal/compression"
	"github.com/fairlead/fairlead/proto/tracing"
)

// Connection limits. They tolerate a slow link but detect a dead server before a lease expires.
const (
	dialTimeout      = 5 * time.Second
	handshakeTimeout = 5 * time.Second
	idleTimeout      = 90 * time.Second
	pingAfter        = 15 * time.Second // HTTP/2: silence before a ping
	pingTimeout      = 5 * time.Second  // HTTP/2: silence after it, before disconnecting

	// idleConnsMax is the number of HTTP/1.1 connections kept for reuse.
	idleConnsMax = 256
	// readBytesMax limits a response. It fits a full Lease of large payloads. A larger response
	// fails with resource_exhausted.
	readBytesMax = 256 << 20
	// compressBytesMin is the request size at which gzip pays off on a network. On loopback it
	// never does.
	compressBytesMin = 8 << 10
)

// Protocol is the version of HTTP spoken to a server.
type Protocol uint8

// The protocols.
const (
	// ProtocolAuto negotiates the version for https. For unencrypted HTTP it uses h2c on loopback,
	// falling back to HTTP/1.1 if the server requires it, and HTTP/1.1 elsewhere. Submissions of
	// over 128 KiB prefer HTTP/1.1, which uploads them in fewer round trips.
	ProtocolAuto Protocol = iota
	// ProtocolHTTP1 always uses HTTP/1.1.
	ProtocolHTTP1
	// ProtocolHTTP2 always uses HTTP/2, without TLS (h2c) for http addresses.
	ProtocolHTTP2
)

func (p Protocol) String() string {
	switch p {
	case ProtocolAuto:
		return "auto"
	case ProtocolHTTP1:
		return "http1"
	case ProtocolHTTP2:
		return "http2"
	default:
		return fmt.Sprintf("protocol(%d)", uint8(p))
	}
}

// Token is an API key. It prints as asterisks in every format. Convert it to a string to read it.
type Token string

const tokenMask = "****"

// trimmed returns the key without the white space and byte order mark that files add. net/http
// reports an invalid header as a transport error, which would be retried in vain.
func (t Token) trimmed() (Token, error) {
	key := strings.Trim(string(t), " \t\r\n\ufeff")
	if strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", badField("token", "contains characters that no API key has",
			"give only the key's secret")
	}
	return Token(key), nil
}

// Format writes asterisks for every verb.
func (Token) Format(s fmt.State, _ rune) {
	_, _ = io.WriteString(s, tokenMask) // Format cannot return an error
}

// String returns asterisks.
func (Token) String() string { return tokenMask }

// MarshalText returns asterisks, for JSON and structured logs.
func (Token) MarshalText() ([]byte, error) { return []byte(tokenMask), nil }

// Conn holds the arguments for constructing the generated client of any service:
//
//	fairleadv1connect.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
//
// It is safe for concurrent use.
type Conn struct {
	HTTP    connect.HTTPClient // adds the token and the cell
	URL     string             // scheme and host, without a slash at the end
	Options []connect.ClientOption

	idle    func()
	streams *streams // nil when all calls are plain
}

// Close closes the stream and idle connections. It leaves the connections of a caller-supplied
// [Config.HTTPClient] open.
func (c *Conn) Close() {
	if c.streams != nil {
		c.streams.close()
	}
	c.idle()
}

// Dial returns a Conn that connects on first use. It reads only the connection fields of cfg. It
// returns an *[Error] with code invalid_argument if the address or cell name is invalid, the CA
// file cannot be read, or the API key would go to another machine over unencrypted HTTP without
// [Config.AllowPlain].
func Dial(cfg Config) (*Conn, error) {
	u, err := parseAddr(cfg.Addr)
	if err != nil {
		return nil, err
	}
	if cfg.Token, err = cfg.Token.trimmed(); err != nil {
		return nil, err
	}

	local := isLoopback(u.Hostname())
	if u.Scheme == "http" && !local && cfg.Token != "" && !cfg.AllowPlain {
		return nil, badField("addr", fmt.Sprintf(
			"%s is plain http to another machine, so the API key could be read in transit", u),
			"use https, or allow plain http if the network is trusted")
	}
	if cfg.Cell != "" {
		if err := cell.CheckID("cell", cfg.Cell); err != nil {
			return nil, badField("cell", fmt.Sprintf("%.140q is not a cell name", cfg.Cell),
				"use the name that fairlead cell list shows")
		}
	}

	c := &Conn{URL: u.String(), idle: func() {}}
	var uploads *uploader
	hc := cfg.HTTPClient
	if hc == nil {
		config, err := cfg.tls()
		if err != nil {
			return nil, err
		}

		hc = newHTTPClient(u, cfg.Protocol, config, cfg.Dialer)
		c.idle = hc.CloseIdleConnections
		if cfg.Protocol == ProtocolAuto && (local || u.Scheme == "https") {
			uploads = newUploader(u, config, cfg.Dialer)
			c.idle = func() {
				hc.CloseIdleConnections()
				uploads.http.CloseIdleConnections()
			}
		}
	}

	var as *actingTenant
	if cfg.Tenant != "" {
		as = parseTenant("tenant", cfg.Tenant)
		if as.fault != nil {
			return nil, as.fault
		}
	}

	b, compressMin := newBearer(hc, cfg.Token, cfg.Cell, as), max(0, cfg.CompressBytesMin)
	b.closeIdle = c.idle
	b.uploads = uploads
	if cfg.CompressBytesMin == 0 && !local {
		compressMin = compressBytesMin
	}

	c.HTTP, c.Options = foreignDetector{b}, connOptions(compressMin)
	if !cfg.PlainCalls && carriesStreams(hc) {
		c.streams = &streams{
			url: c.URL, bearer: b, compressMin: compressMin, traces: cfg.TracerProvider != nil,
			running: map[*stream]struct{}{},
		}
	}
	if cfg.TracerProvider != nil {
		c.Options = append(c.Options, connect.WithInterceptors(tracing.Interceptor()))
	}
	return c, nil
}

// tls returns the TLS configuration, or nil for the system default.
func (cfg Config) tls() (*tls.Config, error) {
	if cfg.RootCAs == nil && cfg.CAFile == "" {
		return cfg.TLS, nil
	}

	config, roots := &tls.Config{MinVersion: tls.VersionTLS12}, x509.NewCertPool()
	if cfg.TLS != nil {
		config = cfg.TLS.Clone()
	}
	if cfg.RootCAs != nil {
		roots = cfg.RootCAs.Clone()
	}

	if cfg.CAFile != "" {
		pem, err := smallfile.Read(cfg.CAFile, credentialFileBytesMax)
		if err != nil {
			return nil, badField("ca_file", fmt.Sprintf("cannot be read (%v)", err),
				"give the cluster's CA file, ca.crt").because(err)
		}
		if !roots.AppendCertsFromPEM(pem) {
			return nil, badField("ca_file", fmt.Sprintf("%q contains no certificate", cfg.CAFile),
				"give the cluster's CA file, ca.crt")
		}
	}

	config.RootCAs = roots
	return config, nil
}

func connOptions(compressMin int) []connect.ClientOption {
	opts := []connect.ClientOption{connect.WithReadMaxBytes(readBytesMax)}
	if compressMin == 0 {
		return append(opts, connect.WithAcceptCompression("gzip", nil, nil))
	}
	return append(opts, connect.WithSendGzip(), connect.WithCompressMinBytes(compressMin),
		connect.WithAcceptCompression("gzip", compression.NewDecompressor,
			compression.NewCompressor))
}

// NewHTTPClient returns an http.Client for addr, which has the form of [Config.Addr]. It uses h2c
// for unencrypted HTTP on loopback and negotiates the version for https. It follows no redirects
// and has no timeout, because long polls are limited by their contexts. tlsConfig may be nil. It
// returns an *[Error] if addr is invalid.
func NewHTTPClient(addr string, protocol Protocol, tlsConfig *tls.Config) (*http.Client, error) {
	u, err := parseAddr(addr)
	if err != nil {
		return nil, err
	}
	return newHTTPClient(u, protocol, tlsConfig, nil), nil
}

// A Dialer opens network connections, as [net.Dialer] does.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// withDialTimeout limits how long dialer may take. If it is nil, the machine's network is used.
func withDialTimeout(dialer Dialer) func(context.Context, string, string) (net.Conn, error) {
	if dialer == nil {
		return (&net.Dialer{Timeout: dialTimeout, KeepAlive: pingAfter}).DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return dialer.DialContext(ctx, network, address)
	}
}

func newHTTPClient(
	u *url.URL, protocol Protocol, tlsConfig *tls.Config, dialer Dialer,
) *http.Client {
	t := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           withDialTimeout(dialer),
		TLSClientConfig:       tlsConfig,
		TLSHandshakeTimeout:   handshakeTimeout,
		ExpectContinueTimeout: time.Second,
		MaxIdleConns:          idleConnsMax,
		MaxIdleConnsPerHost:   idleConnsMax,
		IdleConnTimeout:       idleTimeout,
		DisableCompression:    true, // Connect compresses
		Protocols:             protocols(u, protocol),

		HTTP2: &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
	}
	c := &http.Client{
		Transport: t,
		// Following a redirect could leak the API key.
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}
	if protocol == ProtocolAuto && t.Protocols.UnencryptedHTTP2() {
		c.Transport = newFallbackTransport(t)
	}
	return c
}

func protocols(u *url.URL, protocol Protocol) *http.Protocols {
	var p http.Protocols
	plain := u.Scheme == "http"
	switch protocol {
	case ProtocolHTTP1:
		p.SetHTTP1(true)
	case ProtocolHTTP2:
		p.SetUnencryptedHTTP2(plain)
		p.SetHTTP2(!plain)
	case ProtocolAuto:
		fallthrough
	default:
		h2c := plain && isLoopback(u.Hostname())
		p.SetUnencryptedHTTP2(h2c)
		p.SetHTTP1(!h2c)
		p.SetHTTP2(!plain)
	}
	return &p
}

// parseAddr parses a URL or host:port. The default scheme is http on loopback and https elsewhere.
func parseAddr(addr string) (*url.URL, error) {
	const remedy = "give it as https://host:port, or http://127.0.0.1:port"
	if addr == "" {
		return nil, badField("addr", "is empty", remedy)
	}

	s := addr
	if !strings.Contains(s, "://") {
		s = "https://" + s
	}

	u, err := url.Parse(s)
	if err != nil || u.Hostname() == "" {
		return nil, badField("addr", fmt.Sprintf("%.100q is not an address", addr), remedy)
	}
	if !strings.Contains(addr, "://") && isLoopback(u.Hostname()) {
		u.Scheme = "http"
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return nil, badField("addr", fmt.Sprintf("has scheme %.20q", u.Scheme), remedy)
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, badField("addr", "has a user, query or fragment", remedy)
	}

	u.Path, u.RawPath = strings.TrimRight(u.Path, "/"), ""
	return u, nil
}

func isLoopback(host string) bool {
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	a, err := netip.ParseAddr(host)
	return err == nil && a.Unmap().IsLoopback()
}

// headerCell carries [Config.Cell] to the gateway.
const headerCell = "Fairlead-Cell"

// bearer adds the API key, tenant and cell to each request. An http.RoundTripper would have to copy
// the request, which is unnecessary because generated clients build one per call.
type bearer struct {
	next  *http.Client
	token []string      // nil for none
	cell  []string      // nil for none
	as    *actingTenant // the default tenant, or nil
	http2 atomic.Bool   // the last response used HTTP/2

	uploads *uploader // nil if large submissions use next too

	closeIdle func() // leaves the connections of a caller's own client open
}

func newBearer(next *http.Client, token Token, cellName string, as *actingTenant) *bearer {
	b := &bearer{next: next, as: as}
	if token != "" {
		b.token = []string{"Bearer " + string(token)}
	}
	if cellName != "" {
		b.cell = []string{cellName}
	}
	return b
}

func (b *bearer) Do(req *http.Request) (*http.Response, error) {
	b.sign(req.Header)
	if tenant := b.tenantOf(req.Context()); tenant != nil && tenant.header != nil {
		req.Header[headerTenant] = tenant.header
	}
	resp, err := b.send(req)
	if err != nil && errors.Is(req.Context().Err(), context.DeadlineExceeded) {
		// A NAT or load balancer forgets all connections at once, and each would cost a timeout.
		b.closeIdle()
	}
	return resp, err
}

func (b *bearer) send(req *http.Request) (*http.Response, error) {
	if b.uploads != nil && b.uploads.acquire(req) {
		return b.uploads.send(req)
	}

	resp, err := b.next.Do(req)
	if err == nil {
		b.http2.Store(resp.ProtoMajor == 2)
	}
	return resp, err
}

// sign adds the token and the cell.
func (b *bearer) sign(h http.Header) {
	if b.token != nil {
		h["Authorization"] = b.token
	}
	if b.cell != nil {
		h[headerCell] = b.cell
	}
}

// tenantOf returns the tenant that a call acts for.
func (b *bearer) tenantOf(ctx context.Context) *actingTenant {
	if tenant, ok := ctx.Value(tenantKey{}).(*actingTenant); ok {
		return tenant
	}
	return b.as
}
