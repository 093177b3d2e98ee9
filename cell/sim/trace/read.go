package trace

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/textfile"
)

// Form is a trace file format.
type Form string

// The formats. FormAuto detects the format from the first bytes.
const (
	FormAuto   Form = ""
	FormCSV    Form = "csv"
	FormJSONL  Form = "jsonl"
	FormSWF    Form = "swf"
	FormTokens Form = "tokens"
	FormSacct  Form = "sacct" // output of Slurm's sacct -P; detected by its columns
)

// ParseForm returns the form named s. It returns a *cell.FieldError for any other word.
func ParseForm(field, s string) (Form, error) {
	forms := []Form{FormCSV, FormJSONL, FormSWF, FormTokens, FormSacct}
	if f := Form(s); slices.Contains(forms, f) {
		return f, nil
	}
	return "", cell.Invalidf(field, "use csv, jsonl, swf, tokens or sacct, or leave it out",
		"%.40q is not a trace format", s)
}

// JobsMax limits the jobs of a trace: at about 100 bytes each, more than a gigabyte of memory.
const JobsMax = 20_000_000

// lineBytesMax limits a line of a trace: a line is one job.
const lineBytesMax = 1 << 20

// Options supplies the data that a format lacks. The zero value uses all defaults.
type Options struct {
	Form Form
	// Seed and Tenants are for token traces, which have no tenants: job by job, tenant k of as many
	// is drawn with a chance proportional to 1/k. Default 20 tenants.
	Seed    uint64
	Tenants int
	// Columns maps fields to columns whose names differ from Fairlead's own.
	Columns []Column
	// Decimal is the mark before decimals, a point or a comma; 0 takes it from the file, which does
	// not always tell.
	Decimal byte
}

// The default and maximum of Options.Tenants.
const (
	tenantsDefault = 20
	tenantsMax     = 1_000_000
)

// Trace is a parsed trace.
type Trace struct {
	Form Form
	// Jobs is in arrival order.
	Jobs []Job
	// Unit is the unit of cost.
	Unit string
	// Slots is the number that the offered load keeps busy four fifths of the time: see SlotsFor.
	Slots int
	// CellSlots is how many slots the cell had on average while the jobs ran; 0 when not recorded.
	CellSlots int
	// Notes describes the assumptions made for data that the format lacks.
	Notes []string
}

// Units of cost.
const (
	UnitSlotTime       = cell.UnitSlotSeconds
	UnitProcessorHours = "processor_hours"
	UnitTokens         = "tokens"
)

// Read reads a trace. It returns a *SyntaxError for the first thing that it does not understand, a
// *cell.FieldError for an option, and a *cell.LimitError for a trace of more than JobsMax jobs.
func Read(r io.Reader, o Options) (*Trace, error) {
	if o.Tenants < 0 || o.Tenants > tenantsMax {
		return nil, cell.Invalidf("tenants",
			"give the number of tenants to "+
				"distribute the jobs over",
			"is %d, outside 1 to %d", o.Tenants, tenantsMax)
	}

	in := bufio.NewReader(r)
	if magic, _ := in.Peek(2); bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		unpacked, err := gzip.NewReader(in)
		if err != nil {
			return nil, fmt.Errorf("unpacking the trace: %w", err)
		}
		in = bufio.NewReader(unpacked)
	}

	if magic, _ := in.Peek(4); string(magic) == "PK\x03\x04" {
		return nil, at(1, 0, "",
			wrong("save the sheet as CSV, or unpack the file", "it is a workbook or an archive"))
	}

	in = bufio.NewReaderSize(textfile.Lines(textfile.NewReader(in)), sampleBytes)
	start, _ := in.Peek(4) // one character of UTF-32
	if err := textfile.Check(start); err != nil {
		return nil, at(1, 0, "", wrong(textfile.Remedy, "the file %v", err))
	}

	form := o.Form
	if form == FormAuto {
		form = tell(in)
	}

	t := &Trace{Form: form, Unit: UnitSlotTime}
	var err error
	switch form {
	case FormJSONL:
		err = readJSONL(in, t, o)
	case FormSWF:
		err = readSWF(in, t)
	case FormCSV, FormTokens, FormSacct:
		t.Form = FormCSV
		err = readCSV(in, t, o)
	case FormAuto:
		panic("trace: a form that is none")
	default:
		_, err = ParseForm("form", string(form))
	}

	if err != nil {
		return nil, err
	}
	if len(t.Jobs) == 0 {
		return nil, at(1, 0, "", wrong("check that it is the right file", "the trace has no jobs"))
	}

	Sort(t.Jobs)
	t.Slots = SlotsFor(t.Jobs)
	return t, checkIDs(t.Jobs)
}

// tell detects the format from the first bytes. CSV variants are distinguished later, by their
// header.
func tell(in *bufio.Reader) Form {
	start, _ := in.Peek(256)
	line, _, _ := strings.Cut(strings.TrimSpace(string(start)), "\n")
	fields := strings.Fields(line)
	switch {
	case strings.HasPrefix(line, "{"), strings.HasPrefix(line, "["):
		return FormJSONL
	case strings.HasPrefix(line, ";") && strings.Count(line, ";") < 3, // a comment, and no empty field
		len(fields) >= swfColumns && strings.Trim(strings.Join(fields, ""), "0123456789.-") == "":
		return FormSWF
	}
	return FormCSV
}

// SlotsFor returns how many slots the jobs' service keeps busy four fifths of the time from the
// first arrival to the last; at least one.
func SlotsFor(jobs []Job) int {
	var service float64
	first, last, longest := time.Duration(math.MaxInt64), time.Duration(0), time.Duration(1)
	for i := range jobs {
		j := &jobs[i]
		service += float64(j.Service)
		first, last, longest = min(first, j.Arrival), max(last, j.Arrival), max(longest, j.Service)
	}
	span := max(last-first, longest) // all at once: none can end before the longest
	return max(1, int(min(math.Ceil(service*5/4/float64(span)), float64(len(jobs)))))
}

// add appends a job, unless there are too many.
func (t *Trace) add(j Job) error {
	if len(t.Jobs) >= JobsMax {
		return &cell.LimitError{
			Limit: "trace_jobs_max", Scope: cell.ScopeCell, Value: JobsMax + 1, Bound: JobsMax,
			Remedy: "cut the trace into parts",
		}
	}
	t.Jobs = append(t.Jobs, j)
	return nil
}

// note adds a rule in words.
func (t *Trace) note(format string, args ...any) {
	t.Notes = append(t.Notes, fmt.Sprintf(format, args...))
}

// checkIDs refuses jobs of the same number.
func checkIDs(jobs []Job) error {
	ids := make([]int, len(jobs))
	for i := range jobs {
		ids[i] = jobs[i].ID
	}
	slices.Sort(ids)
	for i := 1; i < len(ids); i++ {
		if ids[i] == ids[i-1] {
			return at(1, 0, "job",
				wrong("give each job a unique number", "two jobs have the number %d", ids[i]))
		}
	}
	return nil
}

// lines calls do with each line of a trace, without its end, and its number.
func lines(in io.Reader, do func(line int, text string) error) error {
	scanner := bufio.NewScanner(in)
	scanner.Buffer(make([]byte, 0, 1<<16), lineBytesMax)
	n := 0
	for scanner.Scan() {
		n++
		if err := do(n, scanner.Text()); err != nil {
			return err
		}
	}

	err := scanner.Err()
	if errors.Is(err, bufio.ErrTooLong) {
		return lineTooLong(n+1, "a line is one job")
	}
	if err != nil {
		return fmt.Errorf("reading the trace after line %d: %w", n, err)
	}
	return nil
}

func lineTooLong(line int, remedy string) error {
	return at(line, 0, "", wrong(remedy, "the line has more than %d bytes", lineBytesMax))
}
