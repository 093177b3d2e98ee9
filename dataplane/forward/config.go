package forward

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/fairlead/fairlead/dataplane/cellstream"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/route"
)

// The names of the forwarding limits in rejections and logs.
const (
	LimitInFlightPerCell   = "in_flight_per_cell_max"
	LimitInFlightPerTenant = "in_flight_per_tenant_max"
	LimitParkedPerCell     = "parked_per_cell_max"
	LimitBytesPerCell      = "buffered_bytes_per_cell_max"

	LimitWaiting               = "waiting_requests_max"
	LimitWaitingPerTenant      = "waiting_requests_per_tenant_max"
	LimitWaitingBytes          = "waiting_bytes_max"
	LimitWaitingBytesPerTenant = "waiting_bytes_per_tenant_max"
)

// One tenant may use at most 1/waitingShare of the capacity for requests that wait for a migration.
const waitingShare = 4

// Config configures a [Forwarder]. Start from [DefaultConfig].
type Config struct {
	// Routes returns the current routes. It is called for every request and must not block.
	// Required.
	Routes func() *route.Table
	// Changed returns a channel that is closed at the next change of the routes, as
	// [Watcher.Changed] does. If it is nil, waiting requests poll.
	Changed func() <-chan struct{}
	// Heard returns when the control plane last confirmed the routes, as [Watcher.Heard] does. If
	// it is nil, the routes always count as current.
	Heard func() time.Time
	// CutOff reports whether the gateway has reached no leader at all for several seconds. It must
	// not block. Optional.
	CutOff func() bool
	// Transport returns a transport to one agent. The transport must reject other agents'
	// certificates and must not share connections with other transports. It is called twice per
	// agent, because probes must not queue behind calls. Required.
	Transport func(to gateway.Peer) http.RoundTripper
	// Dial opens a connection to an agent for a cell stream, and must reject other agents'
	// certificates. If it is nil, every call is a plain request.
	Dial func(ctx context.Context, to gateway.Peer, address string) (net.Conn, error)
	// Recheck checks the certificates of open streams. Optional.
	Recheck cellstream.Recheck
	// Stream is the flow control of each stream. A call that does not fit is a plain request, and a
	// BytesMax of 0 disables streams. Default [cellstream.DefaultLimits].
	Stream cellstream.Limits
	// InFlightPerCellMax limits the requests in flight to one cell or to the control plane,
	// including long polls. Excess requests get unavailable, CELL_OVERLOADED. Default 8,192; a hung
	// request takes about 20 KiB.
	InFlightPerCellMax int
	// InFlightPerTenantMax is the same limit for one tenant, so that no tenant can fill its cell's.
	// Excess requests get resource_exhausted. Default 2,048.
	InFlightPerTenantMax int
	// ParkedPerCellMax limits the requests that wait for a leader. Excess requests get unavailable,
	// CELL_OVERLOADED. Default 1,024.
	ParkedPerCellMax int
	// BytesPerCellMax limits the bodies that are buffered until their response arrives. Excess
	// requests get unavailable, CELL_OVERLOADED. Default 64 MiB.
	BytesPerCellMax int64
	// WaitingMax limits the requests of all tenants that wait for a migration. Beyond this limit
	// and the next three, requests get unavailable, NOT_APPLIED, with the limit's name. Default
	// 4,096; a request takes about 20 KiB.
	WaitingMax int
	// WaitingPerTenantMax is the same limit for one tenant, and at most a quarter of WaitingMax.
	// Default 512.
	WaitingPerTenantMax int
	// WaitingBytesMax limits the bodies of all waiting requests. Default 64 MiB.
	WaitingBytesMax int64
	// WaitingBytesPerTenantMax is the same limit for one tenant, and at most a quarter of
	// WaitingBytesMax. It must fit the largest request twice, because buffers grow by doubling.
	// Default 16 MiB.
	WaitingBytesPerTenantMax int64
	// ParkMax limits how long a request is retried while no agent accepts it. It then gets
	// unavailable, NOT_APPLIED. Default 5 s.
	ParkMax time.Duration
	// ProbeEvery is how often a leader with requests is asked whether it still leads. Default 300
	// ms.
	ProbeEvery time.Duration
	// ProbeSilence is how long an agent may ignore probes before its requests are abandoned.
	// Default 2 s.
	ProbeSilence time.Duration
	// Decoder limits the decoding that is needed while a tenant's lanes are in two cells. Optional.
	Decoder *gateway.Decoder
	// Refusals counts rejections. Optional.
	Refusals *gateway.Refusals
	// Rates supplies the gateway's limit hits, which are sent on to the tenants' cells. Optional.
	Rates *gateway.Rates
	// Log receives messages for operators. Default [slog.Default].
	Log *slog.Logger
}

// DefaultConfig returns the defaults that are documented on [Config].
func DefaultConfig() Config {
	return Config{
		Stream: cellstream.DefaultLimits(),

		InFlightPerCellMax:   8192,
		InFlightPerTenantMax: 2048,
		ParkedPerCellMax:     1024,
		BytesPerCellMax:      64 << 20,

		WaitingMax:               4096,
		WaitingPerTenantMax:      512,
		WaitingBytesMax:          64 << 20,
		WaitingBytesPerTenantMax: 16 << 20,

		ParkMax:      5 * time.Second,
		ProbeEvery:   300 * time.Millisecond,
		ProbeSilence: 2 * time.Second,
	}
}

// Validate returns an error that names every invalid field, or nil.
func (c Config) Validate() error {
	var errs []error
	require := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("gateway: "+format, args...))
		}
	}
	positive := func(field string, n int64) { require(n > 0, "%s is %d: give 1 or more", field, n) }
	require(c.Routes != nil, "Routes is nil: give where the routes are kept, such as Watcher.Table")
	require(c.Transport != nil, "Transport is nil: give a transport to the other agents")
	positive("InFlightPerCellMax", int64(c.InFlightPerCellMax))
	positive("InFlightPerTenantMax", int64(c.InFlightPerTenantMax))
	positive("ParkedPerCellMax", int64(c.ParkedPerCellMax))
	positive("WaitingMax", int64(c.WaitingMax))
	positive("WaitingPerTenantMax", int64(c.WaitingPerTenantMax))
	positive("ParkMax", int64(c.ParkMax))
	positive("ProbeEvery", int64(c.ProbeEvery))
	require(c.BytesPerCellMax >= gateway.RequestBytesMax,
		"BytesPerCellMax is %d: give at least the %d that one request may have",
		c.BytesPerCellMax, gateway.RequestBytesMax)
	require(c.Stream.BytesMax <= cellstream.BytesMost,
		"Stream.BytesMax is %d: give at most %d", c.Stream.BytesMax, cellstream.BytesMost)
	require(c.WaitingPerTenantMax <= c.WaitingMax/waitingShare,
		"WaitingPerTenantMax is %d: give at most a quarter of WaitingMax, %d",
		c.WaitingPerTenantMax, c.WaitingMax/waitingShare)
	require(c.WaitingBytesPerTenantMax >= 2*gateway.RequestBytesMax,
		"WaitingBytesPerTenantMax is %d: give at least the %d that one request's buffer may have",
		c.WaitingBytesPerTenantMax, 2*gateway.RequestBytesMax)
	require(c.WaitingBytesPerTenantMax <= c.WaitingBytesMax/waitingShare,
		"WaitingBytesPerTenantMax is %d: give at most a quarter of WaitingBytesMax, %d",
		c.WaitingBytesPerTenantMax, c.WaitingBytesMax/waitingShare)
	require(c.ProbeSilence >= c.ProbeEvery,
		"ProbeSilence is %v, below ProbeEvery, %v: give a multiple of it",
		c.ProbeSilence, c.ProbeEvery)
	return errors.Join(errs...)
}
