package client_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
)

// An API key that was read from a file or a Kubernetes secret often ends with a newline.
func TestTokenIsTrimmed(t *testing.T) {
	headers := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		headers <- r.Header.Get("Authorization")
	}))
	defer server.Close()
	conn, err := client.Dial(client.Config{
		Addr: server.URL, Token: "\ufeff secret\r\n", HTTPClient: server.Client(),
	})
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := conn.HTTP.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got := <-headers; got != "Bearer secret" {
		t.Errorf("the header is %q", got)
	}
}

func TestMalformedTokenIsRejectedAtOnce(t *testing.T) {
	_, err := client.Dial(client.Config{Addr: "http://127.0.0.1:1", Token: "hunter2\nmore"})
	if err == nil || !strings.Contains(err.Error(), "token") ||
		strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want an error that names the field but not its value", err)
	}
}
