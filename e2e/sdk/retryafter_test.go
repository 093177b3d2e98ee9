package sdk

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/fairlead/fairlead/proto/rejection"
)

// The tests of the Python and TypeScript SDKs read the same file.
func TestRetryAfterForms(t *testing.T) {
	text, err := os.ReadFile("testdata/retry-after.json")
	must(t, err)
	var seconds map[string]float64
	must(t, json.Unmarshal(text, &seconds))

	for header, want := range seconds {
		got, _ := rejection.ParseRetryAfter(header, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
		equal(t, "the delay of "+header, got.Seconds(), want)
	}
}
