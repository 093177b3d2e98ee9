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

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

type dialFunc func() net.Conn

func (dial dialFunc) DialContext(context.Context, string, string) (net.Conn, error) {
	return dial(), nil
}

func TestSmallWindowsDoNotSlowTheSDKsUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, mebibytes = 40 * time.Millisecond, 3
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		server := Server(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
		}))
		FitWindows(server, 460<<20)
		listener := newMemoryListener()
		running.Go(func() { _ = server.Serve(listener) })
		defer server.Close()

		conn, err := client.Dial(client.Config{Addr: "localhost:80", Dialer: dialFunc(func() net.Conn {
			near, far := net.Pipe()
			late := lateConn{far, roundTrip, make(chan lateWrite, 4096)}
			running.Go(func() { late.deliver(ctx) })
			listener.conns <- late
			return near
		})})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		url := conn.URL + fairleadv1connect.JobServiceSubmitBatchProcedure
		body, began := bytes.NewReader(make([]byte, mebibytes<<20)), time.Now()
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, body)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := conn.HTTP.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if got, want := int(time.Since(began)/roundTrip), mebibytes+1; got > want {
			t.Errorf("round trips: got %d, want at most %d", got, want)
		}
	})
}
