package gateway

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/proto/wire"
)

func FuzzHeaders(f *testing.F) {
	caller, _ := wire.EncodeCaller(tenantKey(cell.PermissionRead))
	f.Add(caller)
	f.Add(`for="[2001:db8::1]:80";proto=https, 192.0.2.7`)
	f.Add("Bearer a%20b")
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := wire.DecodeCaller(text); err == nil && c.Key == "" {
			t.Error("a caller without a key")
		}
		if id, err := namedTenant([]string{text}); err == nil && id == "" {
			t.Error("an empty tenant, which stands for the platform")
		}
		proxies, _ := ParseProxies([]string{text})
		hops := append(splitList([]string{text}), forwardedFor([]string{text})...)
		if from, ok := proxies.last(hops); ok && !from.IsValid() {
			t.Error("a client without an address")
		}
		if d, _ := TimeoutOf(http.Header{"Grpc-Timeout": {text}}); d < 0 {
			t.Errorf("a timeout of %v", d)
		}
		_, _ = secretOf(text)
		_ = wire.DecodeRefused(text)
	})
}

// For any framing and compression, the handler gets a body within the limit or is not called.
func FuzzBodies(f *testing.F) {
	types := []string{
		"application/json", "application/proto", "application/grpc", "application/grpc+json",
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = z.Write([]byte(`{"job":{"labels":{"a":"b"}}}`))
	_ = z.Close()
	f.Add(uint8(0), true, packed.Bytes())
	f.Add(uint8(0), false, []byte(`{"job":{"payload":{"json":[1,"\""]}}}`))
	f.Add(uint8(1), false, []byte("\x0a\x04\x0a\x02op"))
	f.Add(uint8(2), false, []byte("\x00\x00\x00\x00\x06\x0a\x04\x0a\x02op"))
	decoder := newDecoder(f)
	f.Fuzz(func(t *testing.T, kind uint8, gzipped bool, body []byte) {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, submit,
			bytes.NewReader(body))
		r.Header.Set("Content-Type", types[int(kind)%len(types)])
		if gzipped {
			r.Header.Set("Content-Encoding", "gzip")
			r.Header.Set("Grpc-Encoding", "gzip")
		}
		decoder.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if n, _ := io.Copy(io.Discard, r.Body); n > RequestBytesMax {
				t.Errorf("the handler read %d bytes", n)
			}
		})).ServeHTTP(httptest.NewRecorder(), r)
	})
}
