package agent

import (
	"context"
	"log"
	"log/slog"
	"slices"
	"strings"
)

// peerFaults begin the messages of net/http about a single connection. A TCP health check or a port
// scanner causes them at will.
var peerFaults = []string{
	"http: TLS handshake error",
	"http2: server: error reading preface",
	"http2: server connection error",
	"http2: server closing client connection",
	"http2: received GOAWAY",
	"timeout waiting for SETTINGS frames",
	"timeout waiting for PING response",
}

// httpErrorLog returns the ErrorLog of an HTTP server, which would otherwise print plain lines at
// every log level.
func httpErrorLog(logger *slog.Logger) *log.Logger { return log.New(httpLogWriter{logger}, "", 0) }

type httpLogWriter struct{ logger *slog.Logger }

// Write logs one message of net/http.
func (w httpLogWriter) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	begins := func(prefix string) bool { return strings.HasPrefix(text, prefix) }

	level := slog.LevelWarn
	switch {
	case slices.ContainsFunc(peerFaults, begins):
		level = slog.LevelDebug
	case begins("http: panic"), begins("http2: panic"):
		level = slog.LevelError
	}

	w.logger.Log(context.Background(), level, "the HTTP server reported an error", "error", text)
	return len(line), nil
}
