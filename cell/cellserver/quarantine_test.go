package cellserver

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
)

func TestQuarantinedJobHasAnError(t *testing.T) {
	for stored, want := range map[string]string{
		"":             "stopped extending its lease",
		"out of paper": "out of paper",
	} {
		j := &engine.Job{Lane: &engine.Lane{}, State: engine.Quarantined}
		j.Spec = new(engine.Spec).Kept()
		j.Progress = &engine.Progress{Error: stored}
		if got := jobTo(j, false).GetError(); !strings.Contains(got, want) {
			t.Errorf("got the error %q, want one with %q", got, want)
		}
	}
}
