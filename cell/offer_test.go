package cell_test

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

func TestParseOffered(t *testing.T) {
	longest := strings.Repeat("a", cell.IDBytesMax)
	for entry, valid := range map[string]bool{
		"mail": true, "mail.*": true, "m*": true, longest + "*": true,
		"": false, "*": false, "a**": false, "a*b": false, ".*": false, longest + "a*": false,
	} {
		if _, err := cell.ParseOffered("operation", entry); (err == nil) != valid {
			t.Errorf("%q: got %v", entry, err)
		}
	}
}

func TestMatchOfferFindsTheMostSpecificEntry(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		offer := rapid.SliceOf(rapid.StringMatching(`[ab][ab-]{0,3}\*?`)).Draw(t, "offer")
		slices.Sort(offer)
		offer = slices.Compact(offer)
		op := rapid.StringMatching(`[ab][ab-]{0,4}`).Draw(t, "operation")

		want := ""
		for size := range len(op) {
			if prefix := op[:size+1] + "*"; slices.Contains(offer, prefix) {
				want = prefix
			}
		}
		if slices.Contains(offer, op) {
			want = op
		}
		if got, found := cell.MatchOffer(offer, op); got != want || found != (want != "") {
			t.Fatalf("got %q, %v, want %q", got, found, want)
		}
	})
}

func TestExclusionsApplyToPrefixes(t *testing.T) {
	offer := []string{"!mail.bounce", "!sms", "mail.*", "sms"}
	for op, want := range map[string]bool{
		"mail.bounce": false, "mail.bounced": true, "mail.b": true, "sms": true, "fax": false,
	} {
		if got := cell.Offers(offer, op); got != want {
			t.Errorf("%s is offered: %v, want %v", op, got, want)
		}
	}
}

func TestOfferAsNamedKeepsTheExclusionsOfPrefixes(t *testing.T) {
	offer := []cell.Operation{"!mail.bounce", "export", "mail.*", "sms"}
	narrowed := cell.OfferWithout(offer, []cell.Operation{"export", "sms"})
	if got := cell.OfferAsNamed(narrowed); !slices.Equal(got, offer) {
		t.Errorf("got %q from %q, want %q", got, narrowed, offer)
	}
}

func TestOnlyALeaseMayHaveExclusions(t *testing.T) {
	for entry, valid := range map[string]bool{
		"mail": true, "mail.*": true, "!mail": true, "!": false, "!!mail": false, "!mail.*": false,
	} {
		if _, err := cell.ParseLeaseEntry("operations", entry); (err == nil) != valid {
			t.Errorf("%q: got %v", entry, err)
		}
	}
	if _, err := cell.ParseOffered("operation", "!mail"); err == nil {
		t.Error("a handler may be registered for an exclusion")
	}
}

func TestCheckWorkerName(t *testing.T) {
	for name, valid := range map[string]bool{
		"host": true, "celery@host.example": true, "@host": false, "a b": false, "": false,
	} {
		if err := cell.CheckWorkerName("worker", name); (err == nil) != valid {
			t.Errorf("%q: got %v", name, err)
		}
	}
	if cell.PlainID("a@b") {
		t.Error("an identifier may contain @")
	}
}
