package gateway

import (
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/proto/jobage"
	"github.com/fairlead/fairlead/proto/wire"
)

// first is [http.Header.Get] for a name in canonical form.
func first(h http.Header, name string) string {
	if values := h[name]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// CopyHeaders copies the headers that may cross a gateway: all but hop-by-hop and Fairlead-*
// headers. The values are shared.
func CopyHeaders(to, from http.Header) {
	for name, values := range from {
		if isEndToEnd(name, from["Connection"]) {
			to[name] = slices.Clip(values)
		}
	}
}

// isEndToEnd reports whether a header may cross a gateway, given the Connection header.
func isEndToEnd(name string, connection []string) bool {
	switch name {
	case "Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate",
		"Proxy-Authorization", "Te", "Trailer", "Transfer-Encoding", "Upgrade", "Expect":
		return false
	}

	for _, list := range connection {
		for listed := range strings.SplitSeq(list, ",") {
			if strings.EqualFold(textproto.TrimString(listed), name) {
				return false
			}
		}
	}
	return !strings.EqualFold(name[:min(len(name), len(wire.HeaderPrefix))], wire.HeaderPrefix)
}

// ForwardHeader returns the headers for forwarding r to an [AgentEndpoint], apart from its caller.
// It removes credentials, hop-by-hop headers and the headers that only agents may send.
func ForwardHeader(r *http.Request) http.Header {
	h := http.Header{}
	CopyHeaders(h, r.Header)
	delete(h, "Authorization")
	delete(h, "Cookie")
	if ages, ok := r.Header[jobage.Header]; ok {
		h[jobage.Header] = slices.Clip(ages) // the cell limits what a client can claim with it
	}
	if strings.Contains(strings.ToLower(strings.Join(r.Header["Te"], ",")), "trailers") {
		h.Set("Te", "trailers") // gRPC requires it
	}
	if _, ok := h["User-Agent"]; !ok {
		h["User-Agent"] = nil // suppresses net/http's default
	}
	setRefusedHeader(r.Context(), h)
	return h
}

// TimeoutOf returns the caller's timeout from the Connect or gRPC header. It returns false if the
// header is missing or malformed; the serving agent rejects a malformed one.
func TimeoutOf(h http.Header) (time.Duration, bool) {
	const digitsMax = 10
	text, unit := first(h, timeoutHeader), time.Millisecond
	if t := first(h, "Grpc-Timeout"); t != "" {
		units := map[byte]time.Duration{
			'H': time.Hour, 'M': time.Minute, 'S': time.Second, 'm': time.Millisecond,
			'u': time.Microsecond, 'n': time.Nanosecond,
		}
		text, unit = t[:len(t)-1], units[t[len(t)-1]]
	}

	if text == "" || len(text) > digitsMax || unit == 0 {
		return 0, false
	}

	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0, false
	}

	const maximum = 24 * time.Hour // a longer timeout is as good as none, and could overflow
	if n > uint64(maximum/unit) {
		return 0, false
	}
	return time.Duration(n) * unit, true
}
