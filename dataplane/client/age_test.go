package client

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/proto/jobage"
)

// stalledServer records the ages in each request. It holds the first one for 3 s, as a gateway does
// during an election.
type stalledServer struct{ ages []string }

func (s *stalledServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.ages = append(s.ages, r.Header.Get(jobage.Header))
	if len(s.ages) == 1 {
		time.Sleep(3 * time.Second)
	}
	return nil, context.DeadlineExceeded
}

// Jobs that queue behind a request are delayed too, although they have had no try.
func TestEachJobIsSentWithItsAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stalledServer{}
		c, err := New(Config{
			Addr: "http://127.0.0.1:1", HTTPClient: &http.Client{Transport: s}, AttemptsMax: 1,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()

		var all sync.WaitGroup
		for range 3 {
			all.Go(func() { _, _ = c.Submit(t.Context(), Job{Operation: "op"}) })
			time.Sleep(time.Second)
		}
		all.Wait()
		if want := []string{"", "2000,1000"}; !slices.Equal(s.ages, want) {
			t.Errorf("got %q, want %q", s.ages, want)
		}
	})
}
