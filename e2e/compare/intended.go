package compare

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// An Intention is a difference that the new release makes on purpose.
type Intention struct {
	Line    int
	Measure Measure
	// Traits selects the tenants that have all of them.
	Traits []string
	// CountMax is the most by which a tenant's count may change. For Waits, WaitMax is the most by
	// which its wait may grow.
	CountMax int
	WaitMax  time.Duration
	// Attempts, if set, excuses only the jobs that were allowed this number of attempts.
	Attempts int
	// Example names a plan in which the difference must occur.
	Example string
	// Reason is a sentence that is also in the changelog.
	Reason string
}

// ParseIntentions reads the format of intended.txt.
func ParseIntentions(text string) ([]Intention, error) {
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return nil, errors.New("the text is not UTF-8: save the file in that encoding")
	}
	text = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)

	var intentions []Intention
	for i, line := range strings.Split(text, "\n") {
		line = strings.Join(strings.Fields(line), " ")
		if line == "" || line[0] == '#' {
			continue
		}

		in, err := parseIntention(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		in.Line = i + 1
		intentions = append(intentions, in)
	}
	return intentions, nil
}

func parseIntention(line string) (Intention, error) {
	fields := splitTrimmed(line, "|")
	if len(fields) != 5 || slices.Contains(fields, "") {
		return Intention{}, errors.New("write MEASURE | TRAITS | BOUND | EXAMPLE | REASON")
	}

	in := Intention{
		Measure: Measure(fields[0]), Traits: splitTrimmed(fields[1], ","),
		Example: fields[3], Reason: fields[4],
	}
	if !slices.Contains(measures(), in.Measure) {
		return in, fmt.Errorf("%q is not a measure: use one of %q", in.Measure, measures())
	}
	if err := in.parseBound(fields[2]); err != nil {
		return in, err
	}

	_, err := planNamed(in.Example)
	return in, err
}

func splitTrimmed(text, separator string) []string {
	parts := strings.Split(text, separator)
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

var countBound = regexp.MustCompile(
	`^at most ([1-9]\d{0,8}) (job|call|report)s?(?:, each of ([1-9]\d{0,8}) attempts?)?$`)

func (in *Intention) parseBound(text string) error {
	invalid := func(example string) error {
		return fmt.Errorf("%q is not a bound on %s: write one like %q", text, in.Measure, example)
	}

	if in.Measure == Waits {
		duration, found := strings.CutPrefix(text, "at most ")
		wait, err := time.ParseDuration(duration)
		if !found || err != nil || wait <= 0 {
			return invalid("at most 8s")
		}
		in.WaitMax = wait
		return nil
	}

	match := countBound.FindStringSubmatch(text)
	if in.Measure == Calls || in.Measure == Reports {
		if match == nil || match[2]+"s" != string(in.Measure) || match[3] != "" {
			return invalid("at most 20 " + string(in.Measure))
		}
	} else if match == nil || match[2] != "job" {
		return invalid("at most 4 jobs, each of 1 attempt")
	}

	// The pattern admits only numbers, and absent attempts are 0.
	in.CountMax, _ = strconv.Atoi(match[1])
	in.Attempts, _ = strconv.Atoi(match[3])
	return nil
}

// Covers reports whether the difference is the intended one. Every tenant must stay within the
// bound, and the jobs that do not meet the condition within the margins of chance.
func (in Intention) Covers(d Difference) bool {
	lacks := func(trait string) bool { return !slices.Contains(d.New[0].Traits, trait) }
	if in.Measure != d.Measure || slices.ContainsFunc(in.Traits, lacks) {
		return false
	}

	excused := 0
	for i, is := range d.New {
		was, m := d.Old[i], d.Measure
		change := m.count(is) - m.count(was)
		switch {
		case m == Waits && is.Waits.P90()-was.Waits.P90() > in.WaitMax:
			return false
		case m == Reports:
			change = -change
		case in.Attempts > 0:
			change = m.tally(is)[in.Attempts] - m.tally(was)[in.Attempts]
		}
		if change > in.CountMax {
			return false
		}
		excused += max(0, change)
	}
	return in.Attempts == 0 || !d.exceedsChance(excused)
}

// Unused returns the intentions that name the plan as their example, but excuse none of its
// differences. A difference counts only for the first intention that covers it.
func Unused(intentions []Intention, plan string, differences []Difference) []Intention {
	var unused []Intention
	left := slices.Clone(differences)
	for _, in := range intentions {
		if in.Example == plan && !slices.ContainsFunc(left, in.Covers) {
			unused = append(unused, in)
		}
		left = slices.DeleteFunc(left, in.Covers)
	}
	return unused
}
