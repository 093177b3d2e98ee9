package main

import (
	"strings"
	"testing"
)

func TestCells(t *testing.T) {
	ours, a, b, absent := key{system: "ours"}, key{system: "a"}, key{system: "b"}, key{system: "c"}
	rounds := results{{ours: 10, a: 5}, {ours: 20, a: 40, b: 4}, {ours: 30, a: 10, b: 6}}
	for name, tt := range map[string]struct {
		against []key
		aim     aim
		want    string
	}{
		"at the bound": {[]key{a}, ratioAtLeast(2), "a 10|2.00 (0.50..3.00)|>= 2 x|met"},
		"below it":     {[]key{a}, ratioAtLeast(3), "a 10|2.00 (0.50..3.00)|>= 3 x|MISSED"},
		"best peer": {
			[]key{a, absent, b}, ratioAtMost(4), "b 5|5.00 (5.00..5.00)|<= 4 x|MISSED",
		},
		"missing peer": {[]key{absent}, ratioAtMost(1), "-|-|<= 1 x|not measured"},
		"absolute":     {[]key{a}, atMost(19), "a 10|2.00 (0.50..3.00)|<= 19|MISSED"},
		"no aim":       {nil, aim{}, "-|-|-|-"},
	} {
		cells := rounds.cells(row{of: ours, against: tt.against, unit: unit{1, "%g"}, aim: tt.aim})
		if got := strings.Join(cells[2:], "|"); got != tt.want || cells[1] != "20" {
			t.Errorf("%s: got %s and %s, want 20 and %s", name, cells[1], got, tt.want)
		}
	}
}
