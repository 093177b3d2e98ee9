package main

import (
	"os"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/cause"
)

func TestDocsHaveARowForEachReason(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/delays.md")
	if err != nil {
		t.Fatal(err)
	}

	text := strings.ReplaceAll(string(page), "\n`", " `")
	for r := range cause.Reason(cause.Count) {
		row := "\n| `" + r.String() + "` |"
		if c := r.Category(); c != r && c != cause.Unknown {
			row = "\n| `" + r.String() + "` (`" + c.String() + "`) |"
		}
		if r.Measured() != r {
			row = " `" + r.String() + "`" // only stored records have it
		}
		if !strings.Contains(text, row) {
			t.Errorf("no row starts with %q", row[1:])
		}
	}
}
