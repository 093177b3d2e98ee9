package agent

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

func TestBootstrapNeedsEveryAgent(t *testing.T) {
	voters := []consensus.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}
	empty := func(name string) controlAnswer {
		return controlAnswer{responded: true, status: gateway.LeaderStatus{Name: name}}
	}
	silent := controlAnswer{address: "host:7700"}

	for name, c := range map[string]struct {
		survey controlSurvey
		want   []string
	}{
		"all respond":          {controlSurvey{empty("b"), empty("c")}, nil},
		"a silent voter":       {controlSurvey{empty("b"), silent}, []string{"c"}},
		"unlisted voters":      {nil, []string{"b", "c"}},
		"one responds twice":   {controlSurvey{empty("b"), empty("b")}, []string{"c"}},
		"another silent agent": {controlSurvey{empty("b"), empty("c"), silent}, []string{"host:7700"}},
	} {
		if got := c.survey.missing("a", voters); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestRejectionIsNotAnEmptyLog(t *testing.T) {
	rejecting := roundTripper(func(*http.Request) (*http.Response, error) {
		body := io.NopCloser(strings.NewReader(`{"code": "unavailable"}`))
		return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: body}, nil
	})
	if got, err := askLeader(t.Context(), rejecting, "peer.invalid:7700"); err == nil {
		t.Errorf("got the status %+v, want an error", got)
	}
}
