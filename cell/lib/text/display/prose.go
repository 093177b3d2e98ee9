package display

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Duration returns d for a sentence, in at most two units: "340 ms", "2.5 s", "7 min 33 s".
func Duration(d time.Duration) string {
	two := func(large time.Duration, name string, small time.Duration, smallName string) string {
		if rest := d % large / small; rest > 0 {
			return fmt.Sprintf("%d %s %d %s", d/large, name, rest, smallName)
		}
		return fmt.Sprintf("%d %s", d/large, name)
	}
	switch {
	case d <= 0:
		return "0 s"
	case d < time.Second:
		return fmt.Sprintf("%d ms", max(1, d.Milliseconds()))
	case d < 10*time.Second:
		return fmt.Sprintf("%g s", float64(d.Milliseconds()/100)/10)
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return two(time.Minute, "min", time.Second, "s")
	case d < 48*time.Hour:
		return two(time.Hour, "h", time.Minute, "min")
	default:
		return two(24*time.Hour, "d", time.Hour, "h")
	}
}

// Number returns n with commas between its thousands.
func Number(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Count returns n with the singular or plural words: "1 job waits", "1,200 jobs wait".
func Count[N int | int32 | int64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return Number(int64(n)) + " " + many
}

// Plural formats n and a noun whose plural ends in s, such as "1 job" or "1200 jobs". Unlike
// [Count], it does not group digits.
func Plural[N int | int32 | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.FormatInt(int64(n), 10) + " " + noun + "s"
}

// Tenants names one of n tenants and counts the rest, as in "acme and 16 other tenants".
func Tenants(first string, n int64) string {
	if n < 2 {
		return first
	}
	return first + " and " + Count(n-1, "other tenant", "other tenants")
}

// Wrap breaks a text into lines of at most width columns, or into one line if width is below 1. It
// breaks only at spaces, because a hyphen may be part of a name or a flag, and never at a no-break
// space. A longer word gets a line of its own.
func Wrap(text string, width int) (lines []string) {
	breaks := func(r rune) bool { return unicode.IsSpace(r) && r != '\u00a0' }
	for word := range strings.FieldsFuncSeq(text, breaks) {
		last := len(lines) - 1
		if last < 0 || (width > 0 && Width(lines[last]+" "+word) > width) {
			lines = append(lines, word)
		} else {
			lines[last] += " " + word
		}
	}
	return lines
}
