package jobcmd

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// In a file of the wrong kind, every line is rejected, so both lists need a limit.
const (
	errorsShown     = 100 // different errors
	lineRangesShown = 100 // for each error
)

// syntaxDetails matches the parts of a syntax error that differ between lines with the same mistake.
var syntaxDetails = regexp.MustCompile(`invalid character '.+?'| at byte \d+`)

// lineErrors reports the rejected lines of a bulk file. It prints a new error at once, because the
// input may be a pipe that stays open, and only counts its repetitions.
type lineErrors struct {
	// separate prints repetitions too, for scripts: their results omit lines that cannot be parsed.
	separate bool

	shown []lineError
	full  bool
}

// lineError is one message and the lines that caused it.
type lineError struct {
	kind            string
	ranges          []lineRange
	lines, unlisted int
}

type lineRange struct{ first, last int }

func (r lineRange) String() string {
	if r.first == r.last {
		return fmt.Sprint(r.first)
	}
	return fmt.Sprintf("%d-%d", r.first, r.last)
}

func (l *lineErrors) add(a *cli.App, line int, text string) {
	kind := syntaxDetails.ReplaceAllString(text, "")
	switch i := slices.IndexFunc(l.shown, func(e lineError) bool { return e.kind == kind }); {
	case i >= 0 && !l.separate:
		l.shown[i].repeat(line)
	case len(l.shown) < errorsShown:
		l.shown = append(l.shown, lineError{kind: kind, ranges: []lineRange{{line, line}}, lines: 1})
		a.Notef("line %d: %s", line, output.Safe(text))
	case !l.full:
		l.full = true
		a.Notef("Further rejected lines are counted but not shown.")
	}
}

func (e *lineError) repeat(line int) {
	e.lines++
	switch latest := &e.ranges[len(e.ranges)-1]; {
	case line == latest.last+1:
		latest.last = line
	case len(e.ranges) < lineRangesShown:
		e.ranges = append(e.ranges, lineRange{line, line})
	default:
		e.unlisted++
	}
}

// printRepeats lists the lines of each error that occurred more than once.
func (l *lineErrors) printRepeats(a *cli.App) {
	for _, e := range l.shown {
		if e.lines == 1 {
			continue
		}

		list := strings.Join(cli.TextsOf(e.ranges, lineRange.String), ", ")
		if e.unlisted > 0 {
			list += fmt.Sprintf(" and %d more", e.unlisted)
		}
		a.Notef("%d lines have the error of line %d: %s.", e.lines, e.ranges[0].first, list)
	}
}
