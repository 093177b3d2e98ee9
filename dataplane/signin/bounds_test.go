package signin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fairlead/fairlead/dataplane/gateway"
)

func TestBodiesAreBounded(t *testing.T) {
	s := newTestSite(t, nil).servers[0]
	upload := "--b\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\n" +
		strings.Repeat("x", 4*formBytesMax)
	for _, method := range []string{
		http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut,
	} {
		for _, path := range []string{pathSignIn, PathLink, pathSignOut} {
			for _, kind := range []string{
				"multipart/form-data; boundary=b", "application/x-www-form-urlencoded",
			} {
				body := strings.NewReader(upload)
				r := httptest.NewRequestWithContext(t.Context(), method, site+path, body)
				r.Header.Set("Content-Type", kind)
				s.ServeHTTP(httptest.NewRecorder(), r)
				if read := len(upload) - body.Len(); read > formBytesMax+1 {
					t.Errorf("%s %s as %s: %d bytes were read", method, path, kind, read)
				}
			}
		}
	}
}

func TestPagesInFlightAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTestSite(t, nil)
		ts.signIn("acme")
		hold := func() {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet,
				site+"/console/events", nil)
			r.AddCookie(ts.cookies[0])
			go ts.servers[0].ServeHTTP(httptest.NewRecorder(), r)
			synctest.Wait()
		}
		for range gateway.DefaultConfig().RequestsPerKeyMax - 1 {
			hold()
		}
		ts.want(ts.visit("/console/", nil), "200")
		ts.want(ts.visit("/console/", nil), "200") // the last slot was released
		hold()
		ts.want(ts.visit("/console/", nil), "429")
		ts.want(ts.signIn("operator"), "200")
	})
}
