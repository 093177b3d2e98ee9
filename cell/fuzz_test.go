package cell

import (
	"math"
	"testing"
)

// checkReadBack fails if text is accepted as a value that does not survive being written.
func checkReadBack[T comparable](
	t *testing.T, text string, parse func(string) (T, error), write func(T) string,
) {
	t.Helper()
	if v, err := parse(text); err == nil {
		if again, err := parse(write(v)); err != nil || again != v {
			t.Errorf("%q is %v, written as %q and read back as %v, %v",
				text, v, write(v), again, err)
		}
	}
}

func ofField[T any](parse func(field, text string) (T, error)) func(string) (T, error) {
	return func(text string) (T, error) { return parse("field", text) }
}

func FuzzValues(f *testing.F) {
	for _, seed := range []string{"1.5", "-2d3h", "64MiB", "10k", "batch", "read", "a%20é"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		checkReadBack(t, text, ParseUnits, FormatUnits)
		checkReadBack(t, text, ParseDuration, FormatDuration)
		checkReadBack(t, text, ParseBytes, FormatBytes)
		checkReadBack(t, text, ofField(ParseClass), Class.String)
		checkReadBack(t, text, ofField(ParsePermission), Permission.String)
		checkReadBack(t, text, ofField(UnescapeID), EscapeID)
		checkReadBack(t, text, ofField(ParseTenantID), func(id TenantID) string {
			return string(id)
		})
		_, _ = ParseCount(text) // it has no text form
	})
}

// The API carries amounts as floats, so any float may arrive.
func FuzzAmounts(f *testing.F) {
	for _, seed := range []float64{0, 1.5, -1, 1e300, math.NaN(), math.Inf(1)} {
		f.Add("tokens", seed)
	}
	f.Fuzz(func(t *testing.T, name string, x float64) {
		if r, err := ParseRate("field", x); err == nil && r < 0 {
			t.Errorf("%v is the rate %d", x, r)
		}
		if c, err := ParseCost("field", x, CostMax); err == nil && (c < 0 || c > CostMax) {
			t.Errorf("%v is the cost %d", x, c)
		}
		if w, err := ParseWeight("field", x); err == nil && w < 0 {
			t.Errorf("%v is the weight %d", x, w)
		}
		r, err := ParseResources("field", map[string]float64{name: x})
		if err == nil && r.Check("field") != nil {
			t.Errorf("%v of %q is %v", x, name, r)
		}
	})
}
