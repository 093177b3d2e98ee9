package gateway

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"
)

// brokenWriter simulates a caller that has disconnected.
type brokenWriter struct {
	*httptest.ResponseRecorder
	writes int
}

func (w *brokenWriter) Write([]byte) (int, error) {
	w.writes++
	return 0, io.ErrClosedPipe
}

func TestRejectingADisconnectedCaller(t *testing.T) {
	for _, contentType := range []string{"application/proto", "application/connect+proto"} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		r.Header.Set("Content-Type", contentType)
		w := &brokenWriter{ResponseRecorder: httptest.NewRecorder()}
		err := connect.NewError(connect.CodeUnavailable, errors.New("no leader"))
		WriteError(nil, slog.New(slog.DiscardHandler), w, r, err)
		if w.writes != 1 {
			t.Errorf("%s: %d writes, want none after the first failed", contentType, w.writes)
		}
	}
}
