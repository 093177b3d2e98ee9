package trace

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// TimeMax limits every time in a trace: a hundred years.
const TimeMax = 100 * 365 * 24 * time.Hour

// marks describes a file's decimal separator.
type marks struct {
	// decimal is a comma or a point, or 0 until it is detected.
	decimal byte
	// points makes the point the default separator, as in JSON and comma-separated files.
	points bool
}

// Callers add context to these errors.
var (
	errNoNumber  = errors.New("is not a number")
	errAmbiguous = errors.New("is ambiguous")
)

// spaces are the digit group separators other than points and commas. They have no other meaning in
// a number.
const spaces = " \u00a0\u202f\u2009'\u2019_"

// plain normalizes a number to a decimal point and no grouping: 1.234,5 and 1,234.5 both become
// 1234.5. It returns errNoNumber, or errAmbiguous for 1,234 if the decimal separator is unknown.
func (m marks) plain(s string) (string, error) {
	digits := strings.Trim(s, "0123456789")
	if (digits == "" && s != "") || (digits == "." && m.points && m.decimal != ',' && s != ".") {
		return s, nil
	}

	s = strings.Map(func(r rune) rune {
		if strings.ContainsRune(spaces, r) {
			return -1
		}
		return r
	}, s)
	if mantissa, exponent, ok := strings.Cut(strings.ToLower(s), "e"); ok {
		return shifted(strings.Replace(mantissa, ",", ".", 1), exponent)
	}
	if strings.Trim(s, "0123456789.,") != "" || strings.Trim(s, ".,") == "" {
		return "", errNoNumber
	}

	if strings.ContainsAny(s, ".,") {
		decimal := decimalOf(s)
		switch {
		case decimal != 0:
		case m.decimal != 0:
			decimal = m.decimal
		case m.points && strings.Contains(s, "."):
			decimal = '.'
		default:
			return "", errAmbiguous
		}

		group := ","
		if decimal == ',' {
			group = "."
		}

		whole, part, _ := strings.Cut(s, string(decimal))
		if (strings.Contains(whole, group) && !grouped(whole, group)) ||
			strings.ContainsAny(part, ".,") {
			return "", errNoNumber
		}
		s = strings.ReplaceAll(whole, group, "") + "." + part
	}
	return s, nil
}

// decimalOf returns a number's decimal separator, or 0 if it is ambiguous.
func decimalOf(s string) byte {
	comma, point := strings.LastIndexByte(s, ','), strings.LastIndexByte(s, '.')
	mark, other := byte(','), byte('.')
	if point > comma {
		mark, other = other, mark
	}

	switch {
	case max(comma, point) < 0:
		return 0
	case min(comma, point) >= 0, !grouped(s, string(mark)):
		return mark
	case strings.Count(s, string(mark)) > 1:
		return other
	}
	return 0
}

// grouped reports whether a mark groups the digits of a number by thousands.
func grouped(s, mark string) bool {
	groups := strings.Split(s, mark)
	if first := groups[0]; first == "" || len(first) > 3 || first[0] == '0' {
		return false
	}
	for _, g := range groups[1:] {
		if len(g) != 3 {
			return false
		}
	}
	return true
}

// shifted expands a number with an exponent. It rejects one that has lost digits, such as a
// spreadsheet's 1.79369E+12.
func shifted(mantissa, exponent string) (string, error) {
	const most = 18 // digits of any time
	e, err := strconv.Atoi(exponent)
	whole, part, _ := strings.Cut(mantissa, ".")
	if err != nil || e < -most || e > most || whole == "" ||
		strings.Trim(whole+part, "0123456789") != "" {
		return "", errNoNumber
	}

	digits, point := whole+part, len(whole)+e
	if point <= 0 {
		return "0." + strings.Repeat("0", -point) + digits, nil
	}

	digits += strings.Repeat("0", max(0, point-len(digits)))
	return strings.TrimSuffix(digits[:point]+"."+digits[point:], "."), nil
}

// times converts a plain number of units to a duration, or returns false if it is not a valid one.
func times(plain string, unit time.Duration) (time.Duration, bool) {
	const most = time.Duration(1<<63 - 1)
	whole, part, _ := strings.Cut(plain, ".")
	n := int64(0)
	if whole != "" {
		var err error
		if n, err = strconv.ParseInt(whole, 10, 64); err != nil || n < 0 || n >= int64(most/unit) {
			return 0, false
		}
	}

	d, scale := time.Duration(n)*unit, unit
	for _, c := range []byte(part) {
		if c < '0' || c > '9' {
			return 0, false
		}
		scale /= 10
		d += time.Duration(c-'0') * scale
	}
	return d, true
}

// appendMilliseconds writes a time in milliseconds, with the decimals that it has.
func appendMilliseconds(b []byte, d time.Duration) []byte {
	b = strconv.AppendInt(b, int64(d/time.Millisecond), 10)
	rest := int64(d % time.Millisecond)
	if rest == 0 {
		return b
	}
	digits := strconv.FormatInt(int64(time.Millisecond)+rest, 10)[1:]
	return append(append(b, '.'), strings.TrimRight(digits, "0")...)
}

// whole reads a whole number, which people and spreadsheets may have written with groups or a
// decimal that is 0.
func (m marks) whole(s string, least, most int64) (int64, error) {
	text, sign := strings.Replace(s, "\u2212", "-", 1), "" // the Unicode minus sign
	if rest, ok := strings.CutPrefix(text, "-"); ok {
		text, sign = rest, "-"
	}

	plain, err := m.plain(text)
	if errors.Is(err, errAmbiguous) { // one of the readings is not whole
		plain = strings.NewReplacer(",", "", ".", "").Replace(text)
	}

	whole, part, _ := strings.Cut(plain, ".")
	if strings.Trim(part, "0") != "" {
		whole = ""
	}
	return number(sign+whole, s, least, most)
}

// number parses an integer in plain digits. shown is the original text, for errors.
func number(s, shown string, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < least || n > most {
		return 0, wrong("give a whole number in that range", "%.40q is outside %d to %d", shown,
			least, most)
	}
	return n, nil
}

// keys reads the CSV form of concurrency keys.
func keys(s string) ([]cell.ConcurrencyKey, error) {
	const remedy = "write key=max with ; between them, such as db=1;mail=10"
	parts := strings.Split(s, ";")
	out := make([]cell.ConcurrencyKey, 0, len(parts))
	for _, part := range parts {
		escaped, limit, found := strings.CutLast(part, "=")
		if !found {
			return nil, wrong(remedy, "%.40q is not a concurrency key", part)
		}

		name := strings.ReplaceAll(strings.ReplaceAll(escaped, "%3B", ";"), "%25", "%")
		n, err := number(limit, limit, 1, cell.ConcurrencyMax)
		if err != nil {
			return nil, err
		}
		out = append(out, cell.ConcurrencyKey{Key: strings.Clone(name), Max: n})
	}
	return out, checkKeys(out)
}

// checkKeys validates a job's concurrency keys.
func checkKeys(keys []cell.ConcurrencyKey) error {
	if len(keys) > cell.ConcurrencyKeysMax {
		return wrong("use fewer", "has %d concurrency keys, but the limit is %d", len(keys),
			cell.ConcurrencyKeysMax)
	}

	for i, k := range keys {
		if err := cell.CheckKey("keys", k.Key); err != nil {
			return err
		}
		if k.Max < 1 || k.Max > cell.ConcurrencyMax {
			return wrong("give the number of jobs that may run at once",
				"has max %d for %q, outside 1 to %d",
				k.Max, k.Key, cell.ConcurrencyMax)
		}

		for _, o := range keys[:i] {
			if o.Key == k.Key {
				return wrong("name each key once", "names %q twice", k.Key)
			}
		}
	}
	return nil
}
