package client

import (
	"context"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"
)

func TestForgottenConnectionsCostOneTimeout(t *testing.T) {
	const pooled = 4
	var allOpen sync.WaitGroup
	allOpen.Add(pooled)

	// The server answers only the first request on each connection.
	var used sync.Map
	addr := serve(t, newFakeServer(), func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, forgotten := used.LoadOrStore(r.RemoteAddr, true); forgotten {
				_, _ = io.Copy(io.Discard, r.Body)
				<-r.Context().Done()
				return
			}
			if r.Header.Get(headerTenant) == "early" {
				allOpen.Done()
				allOpen.Wait()
			}
			next.ServeHTTP(w, r)
		})
	})
	c, err := New(Config{Addr: addr, Protocol: ProtocolHTTP1, AttemptsMax: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	var calls sync.WaitGroup
	for range pooled {
		calls.Go(func() { _, _, _ = c.ForTenant("early").Cancel(t.Context(), "job") })
	}
	calls.Wait()

	brief, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, _, _ = c.Cancel(brief, "job")

	if _, _, err := c.Cancel(t.Context(), "job"); err != nil {
		t.Errorf("the call after a timeout: got %v, want success", err)
	}
}
