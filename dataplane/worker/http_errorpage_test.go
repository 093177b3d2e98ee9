package worker

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHTTPKeepsItsHeadersFromLogsAndOtherHosts(t *testing.T) {
	const token = "s3cret-of-the-service"
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the worker followed a redirect")
	}))
	defer other.Close()

	// The page repeats the header, the token alone, and the token where the log cuts the page.
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", other.URL)
		w.WriteHeader(http.StatusTemporaryRedirect)
		page := fmt.Sprintf("version 1, sent %s, unknown %s", r.Header.Get("Authorization"), token)
		fmt.Fprint(w, page, strings.Repeat(".", errorBodyBytesMax-len(page)-len(token)/2), token)
	}))
	defer s.Close()

	got := post(t, HTTPConfig{
		URL: s.URL, AllowPlain: true, AllowPrivate: true,
		Header: http.Header{"Authorization": {"Bearer " + token}, "X-Version": {"1"}},
	}, postTask())
	if text := got.Log.Text + got.Error; strings.Contains(text, "s3cret") ||
		!strings.Contains(text, "version 1, sent ****") {
		t.Errorf("the log is %.200q, and the error %q", got.Log.Text, got.Error)
	}
}
