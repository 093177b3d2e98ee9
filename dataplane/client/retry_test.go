package client

import (
	"net/http"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A server before 0.18.0 ignores a timeout in the binary encoding, and rejects it in JSON.
func TestARetryWithATimeoutIsSentAsJSON(t *testing.T) {
	types := make(chan string, 1)
	url := serve(t, newFakeServer(), func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			types <- r.Header.Get("Content-Type")
			w.WriteHeader(http.StatusBadRequest)
		})
	})
	c, err := New(Config{Addr: url, AttemptsMax: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	for timeout, want := range map[time.Duration]string{0: "application/proto", time.Hour: "application/json"} {
		o := RetryOptions{ExecutionTimeout: timeout}
		check := func(name string, err error) {
			if got := <-types; got != want || err == nil {
				t.Errorf("%s with a timeout of %v sent %s, and returned %v", name, timeout, got, err)
			}
		}

		_, err := c.RetryWith(t.Context(), "job_1", o)
		check("RetryWith", err)
		_, err = c.RetryAllWith(t.Context(), Filter{}, o, nil)
		check("RetryAllWith", err)
		_, err = c.StartBulk(t.Context(), Bulk{Action: pb.BulkAction_BULK_ACTION_RETRY, Retry: o})
		check("StartBulk", err)
	}
}
