package gateway

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Tenants share an application's connection, and a gateway's connection to a cell. Requests that
// wait with their bodies unread must leave it usable.
func TestUnreadBodiesDoNotBlockTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := Server(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/heavy" {
				<-r.Context().Done()
			}
			_, _ = io.Copy(io.Discard, r.Body)
		}))
		var running sync.WaitGroup
		defer running.Wait()
		near, far := net.Pipe()
		listener := newMemoryListener()
		running.Go(func() { _ = server.Serve(listener) })
		defer func() { _ = server.Close() }()
		listener.conns <- far

		transport := &http.Transport{
			Protocols: new(http.Protocols),
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				return near, nil
			},
		}
		transport.Protocols.SetUnencryptedHTTP2(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		conn, err := transport.NewClientConn(ctx, "http", "pipe:80")
		if err != nil {
			t.Fatal(err)
		}
		body := make([]byte, 256<<10)
		post := func(url string) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
			if err != nil {
				return err
			}
			resp, err := conn.RoundTrip(req)
			if err != nil {
				return err
			}
			return resp.Body.Close()
		}
		for range streamsPerConnectionMax - 1 {
			running.Go(func() { _ = post("http://pipe/heavy") })
			synctest.Wait()
		}
		if err := post("http://pipe/quiet"); err != nil {
			t.Errorf("a request on the same connection: %v", err)
		}
	})
}
