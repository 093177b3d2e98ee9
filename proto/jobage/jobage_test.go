package jobage

import (
	"net/http"
	"slices"
	"testing"
	"time"
)

func TestEncode(t *testing.T) {
	for want, ages := range map[string][]time.Duration{
		"":          {0, Min - 1},
		"2000":      {2 * time.Second, 2*time.Second + time.Microsecond},
		"0,25000,1": {-time.Hour, 25 * time.Second, time.Millisecond},
	} {
		if got := Encode(ages...); got != want {
			t.Errorf("%v: got %q, want %q", ages, got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("25000", uint8(3))
	f.Add("1, 9223372036854775807,0", uint8(3))
	f.Add("-1,", uint8(2))
	f.Add("1", uint8(0))
	f.Fuzz(func(t *testing.T, value string, jobs uint8) {
		ages, err := Decode(http.Header{Header: {value}}, Header, int(jobs))
		outside := func(age time.Duration) bool { return age < 0 || age > Max }
		if err == nil && value != "" && (len(ages) != int(jobs) || slices.ContainsFunc(ages, outside)) {
			t.Errorf("got %v for %d jobs", ages, jobs)
		}
	})
}
