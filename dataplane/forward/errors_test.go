package forward

import (
	"strings"
	"testing"
)

// A broken connection does not show that the agent is gone, or that it got the request.
func TestALostResponseSaysNothingAboutTheAgent(t *testing.T) {
	got := rejectUnknown(newUpstream(&Forwarder{}, "a"), "a-1").Error()
	if !strings.Contains(got, "no response arrived from a-1 of cell a: the outcome is unknown") {
		t.Error(got)
	}
}
