package copies

import "testing"

func TestLost(t *testing.T) {
	old, rebuilt := Copy{Begin: 10, End: 20}, Copy{Begin: 60, End: 70}
	for name, test := range map[string]struct {
		held         []Copy
		life         Life
		period, want Span
	}{
		"retired":            {[]Copy{old}, Life{}, Span{0, 99}, Span{}},
		"deleted":            {[]Copy{old}, Life{Abandoned: 50}, Span{0, 99}, Span{20, 50}},
		"rebuilt":            {[]Copy{old, rebuilt}, Life{Created: 55, Abandoned: 50}, Span{0, 99}, Span{20, 50}},
		"never copied":       {nil, Life{Created: 5, Abandoned: 50}, Span{0, 99}, Span{5, 50}},
		"expired":            {[]Copy{rebuilt}, Life{Created: 55, Abandoned: 50}, Span{0, 99}, Span{}},
		"part of the period": {[]Copy{old}, Life{Abandoned: 50}, Span{30, 40}, Span{30, 40}},
		"another period":     {[]Copy{old}, Life{Abandoned: 50}, Span{50, 99}, Span{}},
	} {
		got, ok := (&Coverage{Copies: test.held}).Lost(test.life, test.period)
		if ok != (test.want != Span{}) || (ok && got != test.want) {
			t.Errorf("%s: got %v and %t, want %v", name, got, ok, test.want)
		}
	}
}
