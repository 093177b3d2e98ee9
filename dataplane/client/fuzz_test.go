package client

import (
	"net/http"
	"strings"
	"testing"
)

// The inputs are an address that a user typed, and a proxy's error page.
func FuzzForeignText(f *testing.F) {
	f.Add("https://[::1]:7700/")
	f.Add("<html><title>502</title><body>\x1b[2JBad &amp; gone</body>")
	f.Fuzz(func(t *testing.T, text string) {
		if u, err := parseAddr(text); err == nil && u.Scheme != "http" && u.Scheme != "https" {
			t.Errorf("%q was accepted as the address %v", text, u)
		}
		shown := textOf([]byte(text), http.Header{"Content-Type": {"text/html"}})
		if strings.Contains(shown, "\x1b") {
			t.Errorf("%q would drive a terminal", shown)
		}
	})
}
