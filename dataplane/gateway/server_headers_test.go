package gateway

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

// Only their size limits a request's headers, although net/http accepts 500 by default.
func TestHeadersAreLimitedBySize(t *testing.T) {
	for name, enable := range map[string]func(*http.Protocols, bool){
		"http/1.1": (*http.Protocols).SetHTTP1, "h2c": (*http.Protocols).SetUnencryptedHTTP2,
	} {
		t.Run(name, func(t *testing.T) {
			s := httptest.NewUnstartedServer(nil)
			s.Config = Server(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			s.Start()
			defer s.Close()

			transport := &http.Transport{Protocols: new(http.Protocols)}
			enable(transport.Protocols, true)
			defer transport.CloseIdleConnections()

			accepted := func(headers int) bool {
				r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL, nil)
				if err != nil {
					t.Fatal(err)
				}
				r.Header["A"] = slices.Repeat([]string{"b"}, headers)
				resp, err := transport.RoundTrip(r)
				if err != nil {
					return false
				}
				defer resp.Body.Close()
				return resp.StatusCode == http.StatusOK
			}
			if !accepted(800) {
				t.Error("800 small headers are rejected")
			}
			if accepted(headerBytesMax / 2) {
				t.Error("headers above the size limit are accepted")
			}
		})
	}
}
