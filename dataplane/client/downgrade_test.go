package client

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// The client works through a local HTTP/1.1 proxy, and tries HTTP/2 only once.
func TestHTTP1OnLoopback(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle(fairleadv1connect.NewJobServiceHandler(newFakeServer()))
	var calls atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			calls.Add(1)
		}
		mux.ServeHTTP(w, r)
	}))
	defer s.Close()
	c, err := New(Config{Addr: s.URL, AttemptsMax: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 3 {
		if _, err := c.Submit(t.Context(), Job{Operation: "op", Payload: JSON(1)}); err != nil {
			t.Fatal(err)
		}
	}
	if n := calls.Load(); n != 3 {
		t.Errorf("%d requests for 3 submissions", n)
	}
}
