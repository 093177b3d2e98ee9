package cellserver

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func FuzzPageTokens(f *testing.F) {
	f.Add(listEnd{seq: 300, split: true, class: cell.ClassBatch}.token())
	f.Add(place{class: cell.ClassBatch, seq: 7, last: 300, began: 1}.token())
	f.Add("batch.nightly")
	f.Fuzz(func(t *testing.T, text string) {
		if text == "" {
			return // the beginning has no token
		}
		if end, err := parseListEnd(text); err == nil {
			if again, err := parseListEnd(end.token()); err != nil || again != end {
				t.Errorf("%v is read back as %v, %v", end, again, err)
			}
		}
		if c, from, err := parseScheduleToken(text); err == nil && c.String()+"."+from != text {
			t.Errorf("%q is read as %v and %q", text, c, from)
		}
		if p, err := parsePlace(text, &filter{}); err == nil {
			if again, err := parsePlace(p.token(), &filter{}); err != nil || again != p {
				t.Errorf("%v is read back as %v, %v", p, again, err)
			}
		}
	})
}
