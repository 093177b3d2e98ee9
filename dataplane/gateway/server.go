package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpchealth"
	"connectrpc.com/grpcreflect"

	"github.com/fairlead/fairlead/dataplane/internal/compression"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// headerTimeout limits the time for sending the request headers.
	headerTimeout = 5 * time.Second
	// idleTimeout closes idle connections. It exceeds the one minute of most load balancers, so
	// that they close first.
	idleTimeout = 2 * time.Minute
	// headerBytesMax leaves space for an API key, trace context and headers that proxies add.
	headerBytesMax = 32 << 10
	// streamsPerConnectionMax limits the concurrent requests on one HTTP/2 connection. Beyond it, a
	// client opens another connection.
	streamsPerConnectionMax = 250
	// streamWindowBytes is how much of a body HTTP/2 buffers before the handler reads it, and
	// so how much a request can upload per round trip. See also [unreadBytesMax]. The
	// connection's window covers all its streams: otherwise one tenant's requests, waiting unread
	// for memory, would use it up and stall every other tenant on that connection. net/http accepts
	// a window above the 4 MiB that it documents; a test fails if that changes.
	streamWindowBytes     = 1 << 20
	connectionWindowBytes = streamsPerConnectionMax * streamWindowBytes
	// A body arrives before its handler can reject it, so only the window limits a burst. A window is
	// therefore at most 1/windowParts of the process's memory, which is 128 KiB in the smallest.
	windowParts = 2048
	// pingAfter and pingTimeout detect dead HTTP/2 clients that hold long polls open.
	pingAfter   = 30 * time.Second
	pingTimeout = 15 * time.Second
	// stuckTimeout closes an HTTP/2 connection whose client has stopped reading.
	stuckTimeout = 30 * time.Second
	// Below compressBytesMin, gzip costs more time than it saves on the network.
	compressBytesMin = 1 << 10
	// probeBytesMax limits health and reflection requests, which hold only a name.
	probeBytesMax = 16 << 10
)

// Server returns a server for handler with this package's timeouts and protocols: HTTP/1.1, HTTP/2
// over TLS, and unencrypted HTTP/2 for gRPC on loopback. It has no write timeout, because long
// polls respond late. A slow body ties up only one request slot of its own API key.
func Server(handler http.Handler) *http.Server {
	var p http.Protocols
	p.SetHTTP1(true)
	p.SetHTTP2(true)
	p.SetUnencryptedHTTP2(true)
	stopping := make(chan struct{}) // ends the streams, which a shutdown would otherwise wait for
	s := &http.Server{
		Handler:           handler,
		Protocols:         &p,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    headerBytesMax,
		// Requests with more than the default of 500 headers must keep working.
		MaxHeaderValueCount: math.MaxInt,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(connContext(ctx, c), stoppingKey{}, stopping)
		},
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: streamsPerConnectionMax, SendPingTimeout: pingAfter,
			PingTimeout: pingTimeout, WriteByteTimeout: stuckTimeout,
			MaxReceiveBufferPerStream:     streamWindowBytes,
			MaxReceiveBufferPerConnection: connectionWindowBytes,
		},
	}
	s.RegisterOnShutdown(sync.OnceFunc(func() { close(stopping) }))
	return s
}

// FitWindows sizes the HTTP/2 windows of a [Server] for the process's memory limit.
func FitWindows(s *http.Server, processBytes int64) {
	window := int(streamWindow(processBytes))
	s.HTTP2.MaxReceiveBufferPerStream = window
	s.HTTP2.MaxReceiveBufferPerConnection = streamsPerConnectionMax * window
}

// streamWindow returns a stream's window for a memory limit, which is 0 if it is unknown.
func streamWindow(processBytes int64) int64 {
	return min(cmp.Or(processBytes/windowParts, streamWindowBytes), streamWindowBytes)
}

// HandlerOptions returns the options for every API handler: the message size limit, compression of
// large responses, recovery from panics (logged to [slog.Default]), JSON with inline payloads, and
// redaction according to the caller's scopes.
func HandlerOptions() []connect.HandlerOption {
	return []connect.HandlerOption{
		connect.WithReadMaxBytes(RequestBytesMax),
		connect.WithCompression("gzip", compression.NewDecompressor, compression.NewCompressor),
		connect.WithCompressMinBytes(compressBytesMin),
		connect.WithRecover(recovered),
		connect.WithConditionalHandlerOptions(redactionFor),
		connect.WithCodec(jsonCodec{name: "json"}),
		connect.WithCodec(jsonCodec{name: "json; charset=utf-8"}),
	}
}

// recovered logs a handler's panic and returns an internal error that reveals no details.
func recovered(ctx context.Context, spec connect.Spec, _ http.Header, value any) error {
	slog.ErrorContext(ctx, "panic in a handler; please report this line",
		"procedure", spec.Procedure, "panic", fmt.Sprint(value), "stack", string(debug.Stack()))
	return connect.NewError(connect.CodeInternal, errors.New(
		"internal error: see the server's log; the request may have been applied"))
}

// Mount is a service's handler and its path.
type Mount struct {
	Path    string
	Handler http.Handler
}

// Mounted wraps the results of a generated NewXServiceHandler function.
func Mounted(path string, handler http.Handler) Mount { return Mount{Path: path, Handler: handler} }

// Mux returns a mux with the given services, gRPC health and gRPC reflection. If checker is nil,
// health always reports every service as serving. Mux fails if a procedure has no row in the
// procedure table, and the process must not start then.
func Mux(checker grpchealth.Checker, mounts ...Mount) (*http.ServeMux, error) {
	mux := http.NewServeMux()
	var errs []error
	var names []string
	for _, m := range mounts {
		if err := checkService(m.Path, wire.Lookup); err != nil {
			errs = append(errs, err)
			continue
		}
		mux.Handle(m.Path, m.Handler)
		names = append(names, strings.Trim(m.Path, "/"))
	}

	if err := errors.Join(errs...); err != nil {
		return nil, err
	}

	slices.Sort(names)
	if checker == nil {
		checker = grpchealth.NewStaticChecker(names...)
	}

	options := append(HandlerOptions(), connect.WithReadMaxBytes(probeBytesMax))
	mux.Handle(grpchealth.NewHandler(checker, options...))
	reflector := grpcreflect.NewStaticReflector(append(names, grpchealth.HealthV1ServiceName)...)
	mux.Handle(grpcreflect.NewHandlerV1(reflector, options...))
	mux.Handle(grpcreflect.NewHandlerV1Alpha(reflector, options...))
	return mux, nil
}
