package engine_test

import (
	"reflect"
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
)

// Both records fill a size class of Go's allocator: one more word would cost every job 32 bytes.
func TestRecordsKeepTheirSizeClass(t *testing.T) {
	job, progress := reflect.TypeFor[engine.Job]().Size(), reflect.TypeFor[engine.Progress]().Size()
	if job > 288 || progress > 256 {
		t.Errorf("a job takes %d bytes of 288, and its progress %d of 256", job, progress)
	}
}
