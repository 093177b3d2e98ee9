package client

import (
	"bytes"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// dialBothProtocols connects to a TLS server that calls serveHTTP1 for requests in that protocol.
func dialBothProtocols(t *testing.T, protocol Protocol, serveHTTP1 http.HandlerFunc) *Conn {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.ProtoMajor == 1 {
			serveHTTP1(w, r)
		}
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)

	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	conn, err := Dial(Config{Addr: s.URL, RootCAs: roots, Protocol: protocol})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

// uploadVersion submits a body, and returns the response's major HTTP version or 0 for an error.
func uploadVersion(t *testing.T, conn *Conn, size int) int {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
		conn.URL+fairleadv1connect.JobServiceSubmitBatchProcedure, bytes.NewReader(make([]byte, size)))
	if err != nil {
		return 0
	}
	resp, err := conn.HTTP.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.ProtoMajor
}

func TestLargeSubmissionsUseHTTP1WhereItWorks(t *testing.T) {
	accept := func(http.ResponseWriter, *http.Request) {}
	breakUploads := func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			panic(http.ErrAbortHandler)
		}
	}

	for name, c := range map[string]struct {
		protocol Protocol
		http1    http.HandlerFunc
		want     []int
	}{
		"gateway":          {ProtocolAuto, accept, []int{2, 1, 1}},
		"HTTP/2 requested": {ProtocolHTTP2, accept, []int{2, 2, 2}},
		"gRPC proxy":       {ProtocolAuto, http.NotFound, []int{2, 2, 2}},
		"broken upload":    {ProtocolAuto, breakUploads, []int{2, 0, 2}},
	} {
		conn := dialBothProtocols(t, c.protocol, c.http1)
		var got []int
		for extra := range 3 {
			got = append(got, uploadVersion(t, conn, uploadBytesMin+extra))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got the HTTP versions %v, want %v", name, got, c.want)
		}
	}
}

func TestUploadsBeyondTheLimitUseHTTP2(t *testing.T) {
	arrived, release := make(chan struct{}, uploadsMax+1), make(chan struct{})
	conn := dialBothProtocols(t, ProtocolAuto, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			arrived <- struct{}{}
			<-release
		}
	})

	var uploads sync.WaitGroup
	for range uploadsMax {
		uploads.Go(func() { uploadVersion(t, conn, uploadBytesMin+1) })
		<-arrived
	}
	if got := uploadVersion(t, conn, uploadBytesMin+1); got != 2 {
		t.Errorf("at the limit, an upload used HTTP version %d, want 2", got)
	}

	close(release)
	uploads.Wait()
	if got := uploadVersion(t, conn, uploadBytesMin+1); got != 1 {
		t.Errorf("afterward, an upload used HTTP version %d, want 1", got)
	}
}
