package target

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7"

	"github.com/fairlead/fairlead/control/backup"
)

// openFake returns a bucket in eu-west-1 whose objects are served only under wantHost. Its dialer
// connects to a loopback server whatever the host name, so no name is resolved.
func openFake(t *testing.T, query, wantHost string, observe func(*http.Request)) backup.Store {
	t.Helper()
	objects := s3mem.New()
	if err := objects.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	s3 := gofakes3.New(objects).Server()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		observe(r)
		switch {
		case r.URL.Query().Has("location"):
			fmt.Fprint(w, "<LocationConstraint>eu-west-1</LocationConstraint>")
		case r.Host != wantHost:
			w.WriteHeader(http.StatusMovedPermanently)
		default:
			s3.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	transport, _ := server.Client().Transport.(*http.Transport)
	transport.TLSClientConfig.ServerName = "127.0.0.1"
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	original := minio.DefaultTransport
	defer func() { minio.DefaultTransport = original }()
	redirected := false
	minio.DefaultTransport = func(bool) (*http.Transport, error) {
		redirected = true
		return transport, nil
	}
	env := map[string]string{envKeyID: "id", envSecret: "secret"}
	store, err := Open("target", "s3://backups/prod?endpoint=https://"+query,
		func(key string) string { return env[key] })
	if err != nil || !redirected {
		t.Fatalf("the bucket does not use the test's dialer: %v", err)
	}
	return store
}

func roundTrip(t *testing.T, store backup.Store, size int) {
	t.Helper()
	data := bytes.Repeat([]byte("payload"), size/7+1)[:size]
	if err := store.Put(t.Context(), "file", bytes.NewReader(data)); err != nil {
		t.Fatalf("storing %d bytes: %v", size, err)
	}
	r, err := store.Open(t.Context(), "file")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	got, readErr := io.ReadAll(r)
	names, listErr := store.List(t.Context(), "")
	err = errors.Join(readErr, listErr, store.Delete(t.Context(), "file"))
	if err != nil || !bytes.Equal(got, data) || !slices.Equal(names, []string{"file"}) {
		t.Errorf("read %d of %d bytes and listed %q: %v", len(got), size, names, err)
	}
}

// The library changes its behavior by host name.
func TestCloudEndpoints(t *testing.T) {
	for query, host := range map[string]string{
		"storage.googleapis.com":               "storage.googleapis.com",
		"s3.amazonaws.com":                     "s3.eu-west-1.amazonaws.com",
		"s3.amazonaws.com&region=us-east-1":    "s3.us-east-1.amazonaws.com",
		"s3.eu-west-1.amazonaws.com":           "s3.eu-west-1.amazonaws.com",
		"s3-eu-west-1.amazonaws.com":           "s3.eu-west-1.amazonaws.com",
		"s3.dualstack.eu-west-1.amazonaws.com": "s3.dualstack.eu-west-1.amazonaws.com",
		"s3-fips.us-east-2.amazonaws.com":      "s3-fips.us-east-2.amazonaws.com",
		"s3.cn-north-1.amazonaws.com.cn":       "s3.cn-north-1.amazonaws.com.cn",
	} {
		t.Run(query, func(t *testing.T) {
			roundTrip(t, openFake(t, query, host, func(*http.Request) {}), 1<<20+1)
		})
	}
}

func TestMultipartUpload(t *testing.T) {
	const host = "storage.googleapis.com"
	store := openFake(t, host, host, func(r *http.Request) {
		if r.Method == http.MethodPut && r.Header.Get("Content-Md5") == "" {
			t.Errorf("%v has no checksum", r.URL)
		}
	})
	roundTrip(t, store, partBytes)
	roundTrip(t, store, partBytes+1)
}

// A bucket stores and bills the parts of an upload until it is aborted.
func TestCancelledUploadIsAborted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	aborted := make(chan struct{}, attemptsMax)
	store := openFake(t, "s3.invalid", "s3.invalid", func(r *http.Request) {
		switch r.Method {
		case http.MethodPut:
			cancel()
		case http.MethodDelete:
			aborted <- struct{}{}
		}
	})
	err := store.Put(ctx, "file", bytes.NewReader(make([]byte, partBytes+1)))
	if err == nil || len(aborted) == 0 {
		t.Errorf("the upload returned %v after %d aborts", err, len(aborted))
	}
}
