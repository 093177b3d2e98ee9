package cell_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestBudgetLimits(t *testing.T) {
	for text, want := range map[string]string{
		"100/s": "100/s", "100 connections": "100 connections", "7": "7", "60/minute": "60/m",
		" 5000  tokens / 10m": "5000 tokens/10m", "9/24h": "9/d",
		"":     "is not a valid limit",
		"1/":   "is not a valid limit",
		"1/0s": "is not a valid limit", "0.5/s": "is not a valid limit", "0/s": "outside 1 to",
		"5/100ms":      "outside 1s to 24h",
		"5 per second": "names its units",
	} {
		l, err := cell.ParseBudgetLimit("limit", text)
		if err == nil && l.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %v, %v; want %s", text, l, err, want)
		}
	}
}

func TestBudgetBounds(t *testing.T) {
	type units = map[string]int32
	for want, c := range map[string][2]units{
		"<nil>":                         {{"op": 10}, {"a=b": 4, "ü": 6}},
		"has 11 units for op":           {{"op": 11}, nil},
		"has 0 units for op":            {{"op": 0}, nil},
		"add up to 11, above the limit": {nil, {"a": 5, "b": 6}},
		`operations: "a=1\nb" has`:      {{"a=1\nb": 1}, nil},
		`operations: "no spaces" has `:  {{"no spaces": 1}, nil},
	} {
		_, err := cell.NewBudget("sms", "10/s", c[0], c[1])
		if !strings.Contains(fmt.Sprint(err), strings.TrimPrefix(want, "operations: ")) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func FuzzBudget(f *testing.F) {
	f.Add("100 calls/10m", "db=2\nsms=1")
	f.Fuzz(func(t *testing.T, limit, units string) {
		if l, err := cell.ParseBudgetLimit("limit", limit); err == nil {
			if again, err := cell.ParseBudgetLimit("limit", l.String()); err != nil || again != l {
				t.Errorf("%q is %v, and then %v, %v", limit, l, again, err)
			}
		}
		if u := cell.Units(units); u.CheckBudgets("budgets") == nil {
			for name, n := range u.Map() {
				if n < 1 || u.Of(name) != int64(n) {
					t.Errorf("%q has %d of %s", units, n, name)
				}
			}
		}
	})
}
