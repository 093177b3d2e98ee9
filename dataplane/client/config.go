package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/trace"
)

// The defaults of [Config].
const (
	// Longer than a gateway holds a call during a migration.
	AttemptTimeoutDefault = 10 * time.Second

	// Covers a restart, an election or a new ingress.
	RetryForDefault = 30 * time.Second

	RetryDelayMinDefault = 50 * time.Millisecond
	RetryDelayCapDefault = 2 * time.Second // the default of RetryDelayMax

	RetryRatioDefault = 0.1
	RetryFloorDefault = 10.0 // per second
	RetryBurstDefault = 100.0

	BatchesInFlightDefault       = 1
	TenantBatchesInFlightDefault = 256 // across all tenants; one HTTP/2 connection's streams
)

// Config configures a [Client]. Only Addr is required; a zero value selects a field's default.
type Config struct {
	// Addr is the server's URL or host:port. Without a scheme, loopback addresses use http and all
	// others use https.
	Addr string
	// Token is the API key. It determines the tenant, or the tenants that calls may name.
	Token Token
	// Tenant is the tenant that calls act for when Token is a platform or organization key. It
	// defaults to the key's own tenant. To serve many tenants, use [Client.ForTenant].
	Tenant string
	// Cell selects the cell for worker and cell status calls in a cluster with several cells. It
	// defaults to the tenant's cell or the only cell. Jobs always go to their tenant's cell.
	Cell string

	// AllowPlain permits sending the API key to another machine over unencrypted HTTP.
	AllowPlain bool
	// Protocol selects the HTTP version.
	Protocol Protocol
	// PlainCalls sends each call as a separate request. By default frequent submissions, leases and
	// reports share a stream if the server is reachable over HTTP/2, unless HTTPClient has a
	// timeout or a Transport other than [*http.Transport].
	PlainCalls bool
	// TLS configures https connections. If it is nil, the system's root CAs are used.
	TLS *tls.Config
	// RootCAs replaces the certificate authorities of TLS or the system. CAFile names a PEM file of
	// authorities, such as the cluster's own CA. If both are set, both are trusted.
	RootCAs *x509.CertPool
	CAFile  string
	// Dialer opens connections, for example through a tunnel. The default is a [net.Dialer].
	Dialer Dialer
	// HTTPClient replaces the default HTTP client, and Protocol, TLS, RootCAs, CAFile and
	// Dialer are then ignored. It must not follow redirects.
	HTTPClient *http.Client
	// CompressBytesMin is the smallest request size that is compressed. Zero means 8 KiB, or no
	// compression on loopback. A negative value disables compression.
	CompressBytesMin int

	// AttemptTimeout limits one attempt of a call. The default is 10 s. The caller's context limits
	// the call as a whole.
	AttemptTimeout time.Duration
	// RetryFor limits how long a call is retried. The default is 30 s, or unlimited if AttemptsMax
	// is set. If the server asks for a wait that would exceed the limit, the call fails immediately
	// and the error reports the wait.
	RetryFor time.Duration
	// AttemptsMax limits the attempts of a call. With 0 only RetryFor applies; 1 disables retries.
	AttemptsMax int
	// RetryDelayMin and RetryDelayMax bound the backoff between attempts. The defaults are 50 ms
	// and 2 s.
	RetryDelayMin, RetryDelayMax time.Duration
	// RetryRatio, RetryFloor and RetryBurst configure the retry budget, a token bucket. Each new
	// call earns RetryRatio retries (default 0.1), each second earns RetryFloor (default 10), and
	// at most RetryBurst accumulate (default 100). Retrying a batch costs one retry.
	RetryRatio, RetryFloor, RetryBurst float64
	// Log receives the reason for each retry: a call's first at warning level, later ones at debug
	// level. It also receives the server's warning about a schedule. By default nothing is logged.
	Log *slog.Logger

	// BatchesInFlight limits a tenant's concurrent requests of coalesced Submit calls. The default
	// is 1. Unless this limit, the next or AttemptsMax is set, a second request is sent while more
	// jobs wait than fit in one. Higher values help on high-latency links.
	BatchesInFlight int
	// TenantBatchesInFlight limits those requests across all tenants. The default is 256. At the
	// limit, tenants are served round-robin.
	TenantBatchesInFlight int

	// TracerProvider turns tracing on, for example with otel.GetTracerProvider(). A client records
	// a span for each submission and sends its context with the job; a worker records one for each
	// attempt, and passes it to the handler in the context. Default nil: off.
	TracerProvider trace.TracerProvider
}

// withDefaults returns cfg with the defaults of its timeouts and retries filled in. The limits on
// batches stay zero, because the coalescer must know whether the caller set them.
func (cfg Config) withDefaults() Config {
	cfg.AttemptTimeout = cmp.Or(cfg.AttemptTimeout, AttemptTimeoutDefault)

	// A limit on the attempts replaces the default limit on their time.
	if cfg.AttemptsMax == 0 {
		cfg.RetryFor = cmp.Or(cfg.RetryFor, RetryForDefault)
	}

	// Raising only the minimum above 2 s must not make the configuration invalid.
	cfg.RetryDelayMin = cmp.Or(cfg.RetryDelayMin, RetryDelayMinDefault)
	cfg.RetryDelayMax = cmp.Or(cfg.RetryDelayMax, max(RetryDelayCapDefault, cfg.RetryDelayMin))

	cfg.RetryRatio = cmp.Or(cfg.RetryRatio, RetryRatioDefault)
	cfg.RetryFloor = cmp.Or(cfg.RetryFloor, RetryFloorDefault)
	cfg.RetryBurst = cmp.Or(cfg.RetryBurst, RetryBurstDefault)
	return cfg
}

// retryWindow returns the longest time for which a submission may be retried.
func (cfg Config) retryWindow() time.Duration {
	if cfg.RetryFor == 0 {
		return time.Duration(cfg.AttemptsMax) * (cfg.AttemptTimeout + cfg.RetryDelayMax)
	}

	// This allows for the retries of its batch, a wait behind another batch, and the retries of a
	// rejected job. With the defaults, it is 3 * (30 s + 10 s), or two minutes.
	return 3 * (cfg.RetryFor + cfg.AttemptTimeout)
}

// check returns an error for the first invalid field. The defaults must already be filled in.
func (cfg Config) check() error {
	const remedy = "leave it 0 for the default"

	// NaN fails every comparison, so it is invalid too.
	budgetIsValid := cfg.RetryRatio >= 0 && cfg.RetryFloor >= 0 && cfg.RetryBurst >= 0

	switch {
	case cfg.AttemptTimeout < 0:
		problem := fmt.Sprintf("is %v, below 0", cfg.AttemptTimeout)
		return badField("attempt_timeout", problem, remedy)

	case cfg.RetryFor < 0:
		problem := fmt.Sprintf("is %v, below 0", cfg.RetryFor)
		return badField("retry_for", problem, remedy)

	case cfg.AttemptsMax < 0:
		problem := fmt.Sprintf("is %d, below 0", cfg.AttemptsMax)
		return badField("attempts_max", problem, remedy)

	case cfg.RetryDelayMin < 0 || cfg.RetryDelayMax < cfg.RetryDelayMin:
		problem := fmt.Sprintf("is %v, outside 0 to retry_delay_max, %v",
			cfg.RetryDelayMin, cfg.RetryDelayMax)
		return badField("retry_delay_min", problem, remedy)

	case !budgetIsValid:
		problem := "or retry_floor or retry_burst is below 0 or not a number"
		return badField("retry_ratio", problem, remedy)

	case cfg.BatchesInFlight < 0:
		problem := fmt.Sprintf("is %d, below 0", cfg.BatchesInFlight)
		return badField("batches_in_flight", problem, remedy)

	case cfg.TenantBatchesInFlight < 0:
		problem := fmt.Sprintf("is %d, below 0", cfg.TenantBatchesInFlight)
		return badField("tenant_batches_in_flight", problem, remedy)
	}
	return nil
}
