package trace_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim/trace"
)

// A capture must be readable whatever concurrency keys the gateway accepted.
func TestEveryConcurrencyKeyIsReadBack(t *testing.T) {
	for _, key := range []string{
		"ada@example.com", "a=b", "a;b", "100%3B", "shop 7, Köln", "=1+1",
	} {
		jobs := read(t, "arrival_ms,tenant,service_ms,keys\n0,acme,4,db=1\n", trace.Options{}).Jobs
		want := []cell.ConcurrencyKey{{Key: key, Max: 2}, {Key: "db", Max: 1}}
		jobs[0].Keys = want
		var text strings.Builder
		if err := trace.WriteCSV(&text, jobs); err != nil {
			t.Fatal(err)
		}
		got := read(t, text.String(), trace.Options{}).Jobs[0].Keys
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%q is read as %v", text.String(), got)
		}
	}
}
