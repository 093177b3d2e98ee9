package outbox

import (
	"io"
	"math"
	"net/http"
	"testing"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/jobage"
)

// ageWitness is an HTTP client that only records the ages in a request.
type ageWitness struct{ ages string }

func (w *ageWitness) Do(r *http.Request) (*http.Response, error) {
	w.ages = r.Header.Get(jobage.Header)
	return nil, io.ErrUnexpectedEOF
}

func TestRowsAreSentWithTheirAges(t *testing.T) {
	w := &ageWitness{}
	r := &Relay{
		Jobs:  fairleadv1connect.NewJobServiceClient(w, "http://127.0.0.1:1"),
		Parse: func([]byte) (*fairleadv1.JobSpec, error) { return &fairleadv1.JobSpec{}, nil },
	}

	r.submit(t.Context(), "acme", []row{
		{Operation: "op", AgeSeconds: 25},
		{Operation: "in valid", AgeSeconds: 9},
		{Operation: "op", AgeSeconds: 0.5},
		{Operation: "op", AgeSeconds: math.MaxFloat32},
	})
	if want := "25000,500,86400000"; w.ages != want {
		t.Errorf("got %q, want %q", w.ages, want)
	}
}
