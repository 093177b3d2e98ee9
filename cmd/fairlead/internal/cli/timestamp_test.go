package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestTimesAsDatabasesAndLanguagesPrintThem(t *testing.T) {
	nine := time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"2027-01-05T09:00:00Z":            nine,
		"2027-01-05t09:00:00z":            nine,
		"2027-01-05 09:00:00+00:00":       nine,
		"2027-01-05 10:00:00.25+01":       nine.Add(250 * time.Millisecond),
		"2027-01-05 14:30:00 +0530":       nine,
		"2027-01-05T04:00-05:00":          nine,
		"2027-01-05 09:00:00 UTC":         nine,
		" 2027-01-05\u00a009:00:00+0000 ": nine,
	} {
		spec, err := ParseSpec(fmt.Appendf(nil, `{"not_before": %q, "deadline": %[1]q}`, text))
		if !spec.GetNotBefore().AsTime().Equal(want) || !spec.GetDeadline().AsTime().Equal(want) {
			t.Errorf("a line with %q is read as %v: %v", text, spec, err)
		}

		var flag TimeValue
		if err := flag.Set(text); !flag.Time.Equal(want) {
			t.Errorf("a flag with %q is read as %v: %v", text, flag.Time, err)
		}
	}
}

func TestAmbiguousTimesAreRejected(t *testing.T) {
	for _, text := range []string{
		"2027-01-05 09:00:00", "2027-01-05", "2027-01-05 09:00:00 CST", "01/05/2027 09:00Z",
		"2027-01-05 09:00 UTC+1", "2027-02-30 09:00:00Z", "",
	} {
		_, err := ParseSpec(fmt.Appendf(nil, `{"notBefore": %q}`, text))
		if err == nil || !strings.Contains(err.Error(), "UTC offset") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
