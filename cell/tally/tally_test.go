package tally_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tally"
)

// TestCountEqualsEvents compares a count with the events themselves, to a part of the window.
func TestCountEqualsEvents(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		window := time.Duration(rapid.IntRange(60, 3600).Draw(t, "window")) * time.Second
		part := cell.Instant(window / 60)
		c := tally.Over(window)
		now := cell.Instant(1_700_000_000 * time.Second)
		var events []cell.Instant
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			now += cell.Instant(rapid.Int64Range(0, int64(window/20)).Draw(t, "after"))
			if rapid.IntRange(0, 30).Draw(t, "long") == 0 {
				now += cell.Instant(window) * 2
			}
			if rapid.Bool().Draw(t, "event") {
				c.Add(now, 1)
				events = append(events, now)
			}
			want := int64(0)
			for _, at := range events {
				if at/part > now/part-60 {
					want++
				}
			}
			if got := c.Sum(now); got != want {
				t.Fatalf("%d within %v, want %d", got, window, want)
			}
		}
	})
}

const start = cell.Instant(1_700_000_000 * time.Second)

// One tenant keeps failing with new errors, while other tenants fail occasionally.
func TestAFloodEvictsNoOtherTenant(t *testing.T) {
	const most = 50
	table, now := tally.NewTable(10*time.Minute, most), start
	for i := range 20_000 {
		now += cell.Instant(time.Millisecond)
		table.Add(now, "export",
			"new trouble "+strings.Repeat("x", i%1000)+strings.Repeat("y", i/1000), "flood")
		if i%1000 == 0 {
			table.Add(now, "export", "disk is full", "quiet")
			table.Add(now, "mail", "refused", fmt.Sprint("tenant-", i))
		}
	}
	top := table.Top(now, most+1)
	if len(top) > most {
		t.Errorf("%d rows, of at most %d", len(top), most)
	}
	seen := map[string]tally.Row{}
	for _, r := range top {
		seen[r.Text] = r
	}
	if r := seen["disk is full"]; r.Count != 20 || r.Owner != "quiet" || r.Name != "export" {
		t.Errorf("the quiet owner's errors are %+v", r)
	}
	if r := seen["refused"]; r.Count != 20 || r.Owner != "" {
		t.Errorf("errors of several owners are %+v", r)
	}
	if later := table.Top(now.Add(11*time.Minute), most); len(later) != 0 {
		t.Errorf("after the window there still are %v", later)
	}
}

// TestErrorGrouping checks which errors are grouped together.
func TestErrorGrouping(t *testing.T) {
	trace := "exit status 1: Traceback (most recent call last):\n" +
		strings.Repeat("  frame\n", 1000)
	for name, c := range map[string]struct {
		a, b string
		same bool
	}{
		"ids": {
			"order 4711001 not found",
			"order 88 not found in 0190a3f1-7b2c-7c11-9a77-2c9b5e1f0a44", false,
		},
		"numbers": {"order 4711001 not found", "order 4711002 not found", true},
		"uuids": {
			"no 0190a3f1-7b2c-7c11-9a77-2c9b5e1f0a44",
			"no 11fe83c0-0001-4c11-8a77-cc9b5e1f0a99", true,
		},
		"durations":     {"timed out after 1.5s", "timed out after 12.25s", true},
		"exit codes":    {"exit status 1", "exit status 127", false},
		"HTTP":          {"the service answered 502", "the service answered 503", false},
		"long":          {trace + "KeyError", trace + "IOError", false},
		"small numbers": {"order 1 not found", "order 2 not found", true},
	} {
		t.Run(name, func(t *testing.T) {
			table := tally.NewTable(time.Minute, 10)
			table.Add(start, "op", c.a, "")
			table.Add(start, "op", c.b, "")
			if got := len(table.Top(start, 10)) == 1; got != c.same {
				t.Errorf("they are the same: %v, want %v", got, c.same)
			}
		})
	}
}

// Shorten keeps the failed action and its cause, in one line.
func TestShorten(t *testing.T) {
	long := "exit status 1: " + strings.Repeat("  File \"größe.py\"\n", 400) + "KeyError: 'name'"
	short := tally.Shorten(long)
	if len(short) > 250 || !strings.HasPrefix(short, "exit status 1: File") ||
		!strings.HasSuffix(short, "KeyError: 'name'") || strings.Contains(short, "\n") {
		t.Errorf("the shortened text is %q (%d bytes)", short, len(short))
	}
	if got := tally.Shorten(" a\r\n\tb "); got != "a b" {
		t.Errorf("white space becomes %q", got)
	}
}

// BenchmarkAdd measures the cost of one failed attempt, which a replica pays while it applies it.
func BenchmarkAdd(b *testing.B) {
	for name, text := range map[string]string{
		"line": "order 4711001 of ann@example.com not found after 1.5s",
		"traceback": "Traceback (most recent call last):\n" +
			strings.Repeat("  File \"/srv/app.py\", line 3, in run\n", 100) + "KeyError: 'email'",
		"long line": strings.Repeat("id=7 'a' word ", 500),
	} {
		b.Run(name, func(b *testing.B) {
			table := tally.NewTable(time.Minute, 256)
			for b.Loop() {
				table.Add(start, "op", text, "acme")
			}
		})
	}
}

func TestForgetKeepsOtherOwnersErrors(t *testing.T) {
	table := tally.NewTable(time.Minute, 4)
	table.Add(1, "mail", "no order 17", "acme")
	table.Add(1, "mail", "no order 18", "globex")
	table.Forget(func(owner string) bool { return owner == "acme" })
	if rows := table.Top(1, 4); len(rows) != 1 || strings.Contains(rows[0].Text, "17") {
		t.Errorf("want one row without acme's text, got %+v", rows)
	}
}
