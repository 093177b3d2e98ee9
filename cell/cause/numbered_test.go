package cause_test

import (
	"testing"

	"github.com/fairlead/fairlead/cell/cause"
)

// The recorder stores reasons at any feature level, so a rollback meets unknown ones.
func TestALaterReleasesReasonIsUnknown(t *testing.T) {
	for n := uint32(cause.Count); n < 1000; n++ {
		if got := cause.Numbered(n); got != cause.Unknown {
			t.Fatalf("reason %d is read as %d, want unknown", n, got)
		}
	}
}
