package engine_test

import (
	"reflect"
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
)

// The bounds are size classes of Go's allocator: a word beyond one would cost every job 16 or 32 bytes.
func TestRecordsKeepTheirSizeClass(t *testing.T) {
	job, progress := reflect.TypeFor[engine.Job]().Size(), reflect.TypeFor[engine.Progress]().Size()
	if job > 144 || progress > 256 {
		t.Errorf("a job takes %d bytes of 144, and its progress %d of 256", job, progress)
	}
}
