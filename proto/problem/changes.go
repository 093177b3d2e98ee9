package problem

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file words the table of changes, so that commands and the console show the same.

const (
	// TotalRow is the kind of the row that covers all jobs of a cell.
	TotalRow = "total"
	// WorkersRow is the kind of a row for workers that have changed in the same way. Its name counts
	// them, and its state describes the change.
	WorkersRow = "workers"

	// ProbationState is that of a tenant whose jobs are suspected of killing workers.
	ProbationState = "probation"
	// NoWorkerState is that of an operation whose waiting jobs no worker offers to run.
	NoWorkerState = "no_worker"
)

// Figure is one cell of the table.
type Figure struct {
	// Now is "-" if it does not apply. Usual is empty if it does not apply or is not known.
	Now, Usual string
	Changed    bool
}

// column describes one of a row's figures.
type column struct {
	field, heading string
	value          func(*pb.ChangeFigures) *float64
	format         func(float64) string
	rose, fell     string
}

func columns() []column {
	return []column{
		{
			"slots", "Slots", func(f *pb.ChangeFigures) *float64 { return f.Slots }, amount,
			"more slots", "fewer slots",
		},
		{
			"arrivals", "Submitted/s", func(f *pb.ChangeFigures) *float64 { return f.Arrivals },
			amount, "more jobs", "fewer jobs",
		},
		{"run_time", "Run time", runSeconds, seconds, "longer runs", "shorter runs"},
		{
			"failed", "Failed", func(f *pb.ChangeFigures) *float64 { return f.Failed }, percent,
			"failures", "fewer failures",
		},
		{
			"waiting", "Waiting", func(f *pb.ChangeFigures) *float64 { return f.Waiting }, count,
			"backlog", "less backlog",
		},
	}
}

// values returns a row's present and usual figure. Either may be nil.
func (c *column) values(row *pb.Change) (now, usual *float64) {
	none := &pb.ChangeFigures{}
	now, usual = c.value(cmp.Or(row.GetNow(), none)), c.value(cmp.Or(row.GetUsual(), none))
	if c.field == "run_time" && row.GetState() == NoWorkerState {
		now = nil // attempts that were lost with the workers count until their leases expired
	}
	return now, usual
}

// FigureHeadings returns the names of a row's figures.
func FigureHeadings() (headings []string) {
	for _, c := range columns() {
		headings = append(headings, c.heading)
	}
	return headings
}

// Figures returns a row's figures, in the order of FigureHeadings.
func Figures(row *pb.Change) (figures []Figure) {
	for _, c := range columns() {
		f := Figure{Now: "-"}
		now, usual := c.values(row)
		if now != nil {
			f.Now, f.Changed = c.format(*now), slices.Contains(row.GetChanged(), c.field)
		}
		if now != nil && c.field == "arrivals" && row.GetKind() == "worker" {
			f.Now += " finished" // nothing is submitted to a worker
		}
		if usual != nil {
			f.Usual = c.format(*usual)
		}
		figures = append(figures, f)
	}
	return figures
}

// TableRows returns the rows that have something to compare. It leaves out those without figures,
// which [ChangesNote] describes, and those that have neither usual figures nor a known change.
func TableRows(changes *pb.Changes) []*pb.Change {
	return slices.DeleteFunc(slices.Clone(changes.GetRows()), func(row *pb.Change) bool {
		return !hasFigures(row) || (!HasChanged(row) && !hasUsual(row))
	})
}

// HasChanged reports whether a row is known to differ from its usual state.
func HasChanged(row *pb.Change) bool { return len(changeWords(row)) > 0 }

func hasUsual(row *pb.Change) bool {
	_, usual := columns()[0].values(row)
	return usual != nil
}

func hasFigures(row *pb.Change) bool {
	return slices.ContainsFunc(columns(), func(c column) bool {
		now, _ := c.values(row)
		return now != nil
	})
}

// ChangeText says in a few words how a subject has changed.
func ChangeText(row *pb.Change) string {
	if !HasChanged(row) && !hasUsual(row) {
		return "not known yet"
	}
	return cmp.Or(strings.Join(changeWords(row), ", "), "none")
}

func changeWords(row *pb.Change) (words []string) {
	switch state := row.GetState(); {
	case state == "gone", row.GetKind() == "worker" && state != "" && state != "new":
		return []string{state}
	case state == ProbationState:
		words = append(words, "on probation after worker deaths")
	case state == NoWorkerState:
		words = append(words, "no worker offers it")
	case state != "":
		words = append(words, state)
	case slices.Contains(row.GetChanged(), "capacity"):
		words = append(words, "fewer workers")
	}

	for _, c := range columns() {
		now, usual := c.values(row)
		switch {
		case now == nil || !slices.Contains(row.GetChanged(), c.field):
		case usual == nil && c.field == "run_time":
			words = append(words, "not finishing")
		case usual != nil && *now < *usual:
			words = append(words, c.fell)
		case c.field == "failed" && percent(*now) == percent(0): // too few to show
		default:
			words = append(words, c.rose)
		}
	}
	return words
}

// ChangesNote returns the sentences that go with the table. They begin with the changes that have
// no figures, such as a deploy that replaced the workers. In a cluster of several cells, they name
// the cell, so that its figures are not taken for the whole cluster's.
func ChangesNote(changes *pb.Changes, severalCells bool) string {
	var sentences []string
	for _, row := range changes.GetRows() {
		if HasChanged(row) && !hasFigures(row) {
			sentences = append(sentences, changeSentence(row, severalCells))
		}
	}

	for _, row := range changes.GetRows() {
		if now, usual := row.GetNow(), row.GetUsual(); now != nil && now.Capacity != nil {
			text := "The workers"
			if severalCells {
				text += " in " + row.GetCell()
			}

			text += " have " + display.Count(int64(now.GetCapacity()), "slot", "slots")
			if slots := math.Round(usual.GetCapacity()); slots > 0 && slots != now.GetCapacity() {
				text += ", and usually have " + count(slots)
			}
			sentences = append(sentences, text+".")
		}
	}

	changedWorker := func(row *pb.Change) bool {
		return row.GetKind() == "worker" && HasChanged(row)
	}
	if severalCells && slices.ContainsFunc(TableRows(changes), changedWorker) {
		sentences = append(sentences, "A worker's row counts only the named cell's jobs, "+
			"even if other cells share the worker.")
	}

	var omitted []string
	for _, kind := range slices.Sorted(maps.Keys(changes.GetOmitted())) {
		omitted = append(omitted, display.Plural(changes.GetOmitted()[kind], "more "+kind))
	}
	if len(omitted) > 0 {
		sentences = append(sentences, "Also changed: "+strings.Join(omitted, ", ")+".")
	}
	return strings.Join(sentences, " ")
}

func changeSentence(row *pb.Change, withCell bool) string {
	const nameWidth = 48

	kind := row.GetKind()
	subject := "The " + kind + " " + display.Cut(row.GetName(), nameWidth)
	if kind == WorkersRow {
		subject = row.GetName() + " workers"
	}
	if kind == TotalRow {
		subject = "All jobs"
	}

	if withCell {
		subject += " in " + row.GetCell()
	}
	return subject + ": " + ChangeText(row) + "."
}

func runSeconds(f *pb.ChangeFigures) *float64 {
	if f.GetRunTime() == nil {
		return nil
	}
	return new(f.GetRunTime().AsDuration().Seconds())
}

func seconds(n float64) string { return display.Duration(time.Duration(n * float64(time.Second))) }
func percent(n float64) string { return count(100*n) + "%" }
func count(n float64) string   { return display.Number(int64(math.Round(n))) }

// amount has one decimal below ten, and two below a tenth.
func amount(n float64) string {
	scale := 10.0
	switch {
	case n >= 10:
		return count(n)
	case n < 0.1:
		scale = 100
	}
	return strconv.FormatFloat(math.Round(scale*n)/scale, 'f', -1, 64)
}
