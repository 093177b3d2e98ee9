package report

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
)

// nb is a no-break space between a number and its unit. It never leaves this package: see [spaced].
const nb = "\u00a0"

// spaced puts plain blanks in place of those that kept lines from being broken.
func spaced(s string) string { return strings.ReplaceAll(s, nb, " ") }

// span formats a duration with one unit and about three significant digits.
func span(d time.Duration) string {
	switch s := d.Seconds(); {
	case d < 0:
		return "-" + span(d.Abs()) // -d overflows for the lowest duration
	case d == 0:
		return "0" + nb + "s"
	case d < time.Millisecond:
		return trimmed(float64(d)/float64(time.Microsecond), 0) + nb + "µs"
	case s < 0.9995:
		return trimmed(s*1000, 3) + nb + "ms"
	case s < 9.995:
		return fmt.Sprintf("%.2f"+nb+"s", s)
	case s < 999.95:
		return fmt.Sprintf("%.1f"+nb+"s", s)
	case s < 100*60:
		return fmt.Sprintf("%.1f"+nb+"min", s/60)
	case s < 100*3600:
		return fmt.Sprintf("%.1f"+nb+"h", s/3600)
	default:
		return fmt.Sprintf("%.1f"+nb+"days", s/86400)
	}
}

// trimmed formats v with the given significant digits and no trailing zeros. Values from 100 on are
// integers.
func trimmed(v float64, digits int) string {
	places := digits
	for limit := 1.0; places > 0 && v >= limit; limit *= 10 {
		places--
	}
	s := strconv.FormatFloat(v, 'f', places, 64)
	if strings.Contains(s, ".") {
		s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
	}
	return s
}

// change formats the difference of two durations: -24.7 s, +1.90 s, or = for none.
func change(before, after time.Duration) string {
	switch d := after - before; {
	case d > 0:
		return "+" + span(d)
	case d < 0:
		return span(d)
	default:
		return "="
	}
}

// thousands puts commas between groups of three digits of a plain decimal.
func thousands(s string) string {
	whole, fraction, dotted := strings.Cut(s, ".")
	for i := len(whole) - 3; i > 0 && whole[i-1] != '-'; i -= 3 {
		whole = whole[:i] + "," + whole[i:]
	}
	if dotted {
		return whole + "." + fraction
	}
	return whole
}

func number(n int) string { return thousands(strconv.Itoa(n)) }

// short writes a number in little room: 9,999, 20.0k, 2.00M.
func short(n int64) string {
	switch {
	case n < 10_000:
		return number(int(n))
	case n < 999_500:
		return strconv.FormatFloat(float64(n)/1e3, 'f', 1, 64) + "k"
	default:
		return strconv.FormatFloat(float64(n)/1e6, 'f', 2, 64) + "M"
	}
}

// count writes a number of things: 1 tenant, 19 tenants.
func count(n int, thing string) string { return display.Count(n, thing, thing+"s") }

// percent writes p percent, with two places.
func percent(p float64) string { return fmt.Sprintf("%.2f"+nb+"%%", p) }

// times writes how many times as long a is as b: 125 times, 1.3 times.
func times(a, b time.Duration) string {
	q := float64(a) / float64(b)
	if q >= 10 {
		return thousands(strconv.FormatFloat(math.Round(q), 'f', 0, 64)) + nb + "times"
	}
	return trimmed(q, 2) + nb + "times"
}

// plain returns a name for a terminal or a picture, as [display.Line] does.
func plain(s string) string { return display.Line(cmp.Or(s, "-")) }

// cut truncates s to width columns, with an ellipsis.
func cut(s string, width int) string { return display.Cut(s, width) }

// listed joins words as prose does: a, b and c.
func listed(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}

// wrap breaks a text into lines of at most width columns where its words allow it.
func wrap(s string, width int) string {
	return spaced(strings.Join(display.Wrap(s, width), "\n"))
}
