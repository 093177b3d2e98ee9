package cell_test

import (
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

func TestPlainNumber(t *testing.T) {
	for text, want := range map[string]string{
		"2_000": "2000", "+2": "2", ".5": "0.5", "5.": "5", "100.0": "100",
		"2.5E+00": "2.5", "-0": "0",
		"0xFF": "255", "-0o17": "-15", "010": "10", "25e-3": "0.025",
		"12345678901234567890123": "12345678901234567890123",
		"":                        "", ".": "", "-": "", "1e": "", "e3": "", "1e999": "", "0x": "",
		"0xZ": "", "--1": "",
		"1.2.3": "", "NaN": "",
	} {
		if got, ok := cell.PlainNumber(text); got != want || ok != (want != "") {
			t.Errorf("PlainNumber(%q) = %q, %v, want %q", text, got, ok, want)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		f := rapid.Float64().Filter(func(f float64) bool { return f != 0 }).Draw(t, "f")
		text, want := strconv.FormatFloat(f, 'E', -1, 64), strconv.FormatFloat(f, 'f', -1, 64)
		if got, _ := cell.PlainNumber(text); got != want {
			t.Fatalf("%s is %s, want %s", text, got, want)
		}
	})
}
