package cell

import (
	"slices"
	"testing"
)

// checkReadBack fails if text is accepted as a value that does not survive being written.
func checkReadBack[T comparable](
	t *testing.T, text string, parse func(string) (T, error), write func(T) string,
) {
	t.Helper()
	if v, err := parse(text); err == nil {
		if again, err := parse(write(v)); err != nil || again != v {
			t.Errorf("%q is %v, written as %q and read back as %v, %v", text, v, write(v), again, err)
		}
	}
}

func ofField[T any](parse func(field, text string) (T, error)) func(string) (T, error) {
	return func(text string) (T, error) { return parse("field", text) }
}

func FuzzValues(f *testing.F) {
	for _, seed := range []string{"1.5", "-2d3h", "64MiB", "10k", "95%,1m", "batch", "read", "a%20é"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		checkReadBack(t, text, ParseUnits, FormatUnits)
		checkReadBack(t, text, ParseDuration, FormatDuration)
		checkReadBack(t, text, ParseBytes, FormatBytes)
		checkReadBack(t, text, ofField(ParseObjective), Objective.String)
		checkReadBack(t, text, ofField(ParseClass), Class.String)
		checkReadBack(t, text, ofField(ParsePermission), Permission.String)
		checkReadBack(t, text, ofField(UnescapeID), EscapeID)
		checkReadBack(t, text, ofField(ParseTenantID), func(id TenantID) string { return string(id) })
		_, _ = ParseCount(text) // it has no written form
	})
}

func FuzzPauses(f *testing.F) {
	f.Add("0 0 1 \n1 1 2 mail\n")
	f.Fuzz(func(t *testing.T, text string) {
		if ps := Pauses(text); ps.Valid() && format(slices.Collect(ps.All())) != ps {
			t.Errorf("%q is valid, and is written differently", text)
		}
	})
}
