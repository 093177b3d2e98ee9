package manifest

import (
	"fmt"
	"hash/fnv"
	"testing"
)

// One release may show the changes, and another apply them.
func TestDigestIgnoresLaterUnicode(t *testing.T) {
	h := fnv.New128a()
	fmt.Fprint(h, `{"create" "tenant" "é\U0001fae9" []}`)

	o := Outcome{Changes: []Change{{Action: Create, Kind: "tenant", ID: "é\U0001fae9"}}}
	if got, want := o.Digest(), fmt.Sprintf("%x", h.Sum(nil)); got != want {
		t.Errorf("the digest is %s, want %s", got, want)
	}
}
