package forward

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
)

func TestARejectedBodyAllocatesNoMoreThanItReserved(t *testing.T) {
	const bound = 512 << 10
	u := newUpstream(&Forwarder{cfg: Config{BytesPerCellMax: bound}}, "a")
	body := bytes.NewReader(make([]byte, 4*bound))
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", body)
	_ = u.reserve("acme", 2*bound) // the first rejection initializes the protobuf types
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := u.fill(r, "acme")
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > bound {
		t.Errorf("allocated %d bytes under a limit of %d: %v", allocated, bound, err)
	}
}
