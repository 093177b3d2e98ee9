package trace

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"
)

// sampleBytes is how much of a file is sampled to detect its format.
const sampleBytes = 1 << 20

// headerLinesMax is how many lines may stand above the header: titles, comments and blank lines.
const headerLinesMax = 100

// header is the line that names the columns.
type header struct {
	line     int // from 1
	end      int // of the line, in bytes from the text's start
	comma    rune
	names    []string
	places   []int // of the names in the line, from 1
	kind     Form  // FormTokens for a token trace
	comments bool  // no record can begin with #: such lines are comments
}

// findHeader returns the first line that names all required columns, with any separator, and leaves
// in positioned after it.
func findHeader(in *bufio.Reader, rd *reading) (header, error) {
	sample, err := in.Peek(sampleBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return header{}, fmt.Errorf("reading the trace: %w", err)
	}

	var best header
	most, commas := -1, []rune{',', ';', '\t', '|'}
	rest := sample
	for line := 1; line <= headerLinesMax && len(rest) > 0; line++ {
		text, after, _ := bytes.Cut(rest, []byte("\n"))
		rest = after
		sep, ok := bytes.CutPrefix(text, []byte("sep="))
		if ok && len(sep) == 1 { // Excel's separator declaration
			commas = []rune{rune(sep[0])}
			continue
		}

		for _, comma := range commas {
			h := header{line: line, end: len(sample) - len(rest), comma: comma}
			if !h.split(text) {
				continue
			}
			if like := rd.try(&h); like > most {
				best, most = h, like
			}

			if h.kind != "" {
				_, err := in.Discard(h.end)
				return h, errors.Join(err, rd.settle(h))
			}
		}
	}

	if len(bytes.TrimSpace(sample)) == 0 {
		return best, &SyntaxError{
			Line: 1, Problem: "the trace is empty", Remedy: "begin with a line that names the columns",
		}
	}
	return best, rd.noHeader(best)
}

// split reads a line as a header, and returns false when it is none.
func (h *header) split(text []byte) bool {
	r := newCSV(bytes.NewReader(text), h.comma)
	names, err := r.Read()
	if err != nil {
		return false
	}
	for i, name := range names {
		_, column := r.FieldPos(i)
		h.names, h.places = append(h.names, strings.TrimSpace(name)), append(h.places, column)
	}
	return true
}

// try scores a line as a header, by its recognized columns and then by its number of columns. If
// all required columns are present, it also sets the trace's kind.
func (rd *reading) try(h *header) int {
	trial := &reading{
		columns: slices.Concat(rd.columns, exported(rd, h.names)), sources: map[string]*source{},
	}
	tokens, known := 0, 0
	for _, name := range h.names {
		if indexOf(tokensHeader, name) >= 0 {
			tokens++
		}
		if trial.source(name).set != nil ||
			slices.ContainsFunc(guesses(), func(g guess) bool { return g.fits(name) }) {
			known++
		}
	}

	switch complete := len(trial.lacking()) == 0; {
	case tokens == len(tokensHeader) && (!complete || !trial.mapped()):
		h.kind = FormTokens
	case complete:
		h.kind = FormCSV
	}
	return known*headerColumnsMax + min(len(h.names), headerColumnsMax-1)
}

// headerColumnsMax is how many columns count where lines are compared.
const headerColumnsMax = 1000

// settle adopts the columns of the chosen header.
func (rd *reading) settle(h header) error {
	if h.kind == FormTokens {
		return nil
	}
	if more := exported(rd, h.names); more != nil {
		rd.columns, rd.t.Form = append(rd.columns, more...), FormSacct
	}

	rd.marks.points = h.comma == ','
	seen := map[string]bool{}
	for i, name := range h.names {
		s := rd.source(name)
		if s.set == nil {
			continue
		}
		if seen[s.what] {
			return at(h.line, h.places[i], name,
				wrong("name each column once", "appears twice"))
		}

		seen[s.what] = true
		rd.processors = rd.processors || s.what == "processors"
	}
	return rd.absentColumn(h)
}

// absentColumn returns an error for the first mapped column that the header lacks, or nil.
func (rd *reading) absentColumn(h header) error {
	for _, c := range rd.columns {
		if c.Name != "" && indexOf(h.names, c.Name) < 0 {
			return at(max(1, h.line), 0, "", wrong("it has "+strings.Join(h.names, ", "),
				"there is no column %.60q for %s", c.Name, c.What))
		}
	}
	return nil
}

// indexOf returns the position of a column's name, compared as [folded], or -1.
func indexOf(names []string, name string) int {
	return slices.IndexFunc(names, func(n string) bool { return folded(n) == folded(name) })
}

// noHeader returns an error that lists the fields missing from the best candidate line and suggests
// columns for them.
func (rd *reading) noHeader(h header) error {
	for _, name := range h.names {
		rd.source(name)
	}

	if err := rd.absentColumn(h); err != nil {
		return err
	}

	e := &SyntaxError{Line: max(1, h.line)}
	lacking := rd.lacking()
	e.Problem = "no column gives " + strings.Join(lacking, ", nor ")
	if len(lacking) == 1 {
		e.Problem = "the column " + lacking[0] + " is missing"
	}

	var found, unknown []string
	for _, what := range lacking {
		columns := rd.guess(what, h.names)
		if columns == nil {
			unknown = append(unknown, what)
		}
		for _, c := range columns {
			found = append(found, c.What+"="+c.Name)
		}
	}

	switch {
	case len(h.names) > 0 && strings.HasPrefix(h.names[0], "JobID") && unknown != nil:
		e.Remedy = "export it with sacct -P --format=JobID,User,Account,Submit,Start,End,Elapsed,AllocCPUS"
	case unknown == nil:
		e.Columns = found
		e.Remedy = "map the columns: " + strings.Join(found, ", ")
	case found != nil:
		e.Remedy = "map the columns: " + strings.Join(found, ", ") + ", and which has " +
			strings.Join(unknown, " and ")
	default:
		e.Remedy = "name " + strings.Join(columnNames(), ", ") +
			", or map the columns, such as arrival=created_at"
	}
	return e
}

func columnNames() []string {
	var names []string
	for _, f := range own() {
		names = append(names, f.name)
	}
	return names
}

// learn samples the first records to distinguish a decimal comma from a thousands separator.
func (rd *reading) learn(in *bufio.Reader, h *header) {
	if rd.marks.decimal != 0 {
		return
	}

	sample, err := in.Peek(sampleBytes)
	if err == nil { // there is more: the last line may be half of one
		sample = sample[:bytes.LastIndexByte(sample, '\n')+1]
	}

	seen := map[byte]bool{}
	rows := openTable(bytes.NewReader(sample), *h)
	for {
		fields, err := rows.next()
		if err != nil { // io.EOF, or an error that the real read will report
			break
		}

		for i, text := range fields {
			if s := rd.source(h.names[i]); s.set != nil && !s.text {
				mark := decimalOf(text)
				if _, err := (marks{decimal: mark}).plain(text); mark != 0 && err == nil {
					seen[mark] = true
				}
			}
		}
	}

	if len(seen) == 1 {
		for mark := range seen { // order-free: there is one
			rd.marks.decimal = mark
		}
	}
}

// exported returns the column mapping of an export that is recognized by its header, currently
// Slurm's sacct. The user's mappings take precedence.
func exported(rd *reading, names []string) []Column {
	has := func(name string) string {
		for _, n := range names {
			if strings.EqualFold(n, name) {
				return n
			}
		}
		return ""
	}
	if has("JobID") == "" || has("Submit") == "" || has("Elapsed")+has("ElapsedRaw") == "" {
		return nil
	}

	var out []Column
	for _, c := range []Column{
		{"arrival", "Submit", 0},
		{"tenant", "User", 0},
		{"tenant", "Account", 0},
		{"organization", "Account", 0},
		{"start", "Start", 0},
		{"end", "End", 0},
		{"run", "Elapsed", 0},
		{"run", "ElapsedRaw", time.Second},
		{"processors", "AllocCPUS", 0},
		{"processors", "NCPUS", 0},
	} {
		taken := func(o Column) bool { return o.What == c.What || o.Name == has(c.Name) }
		c.Name = has(c.Name)
		if c.Name != "" && !slices.ContainsFunc(out, taken) &&
			!slices.ContainsFunc(rd.columns, taken) {
			out = append(out, c)
		}
	}
	return out
}

// guess lists common names of a field, without units.
type guess struct {
	what  string
	names []string
}

// guesses returns common names of the required fields, most likely first.
func guesses() []guess {
	return []guess{
		{"arrival", strings.Fields(`arrival arrivaltime arrivedat createdat created createtime creationtime submittedat submitted submittime submit
			enqueuedat enqueued queuedat queued insertedat receivedat requestedat requesttime scheduledat timestamp datetime time date ts`)},
		{
			"run",
			strings.Fields(`run runtime service servicetime duration elapsed elapsedtime executiontime exectime processingtime took`),
		},
		{"start", strings.Fields(`startedat started starttime start attemptedat begunat`)},
		{
			"end",
			strings.Fields(`finishedat finished finishtime endedat endtime end completedat completed completiontime finalizedat stoppedat`),
		},
		{"tenant", strings.Fields(`tenant tenantid tenantname customer customerid customername account accountid accountname organization
			organizationid org orgid company companyid workspace workspaceid client clientid team teamid project projectid user userid username owner`)},
	}
}

func (g guess) fits(name string) bool { return slices.Contains(g.names, base(name)) }

// guess returns the columns that may hold a field. For the run time it also considers start and end
// columns.
func (rd *reading) guess(what string, names []string) []Column {
	for _, g := range guesses() {
		if g.what != what {
			continue
		}

		for _, known := range g.names {
			for _, name := range names {
				if base(name) == known && rd.source(name).set == nil {
					return []Column{{What: what, Name: name}}
				}
			}
		}
	}

	if what == "run" {
		start, end := rd.guess("start", names), rd.guess("end", names)
		if start != nil && end != nil {
			return append(start, end...)
		}
	}
	return nil
}

// words splits a name where its writer did: duration_ms, durationMs and Duration (ms) are two
// words.
func words(name string) []string {
	var b strings.Builder
	lower := false
	for _, r := range name {
		if (lower && unicode.IsUpper(r)) || (!unicode.IsLetter(r) && !unicode.IsDigit(r)) {
			b.WriteByte(' ')
		}
		lower = unicode.IsLower(r)
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			b.WriteRune(unicode.ToLower(r))
		}
	}
	return strings.Fields(b.String())
}

// unitOf returns the unit that a column's name ends in, 0 for none.
func unitOf(name string) time.Duration {
	if w := words(name); len(w) > 0 {
		return unitNamed(w[len(w)-1])
	}
	return 0
}

// base returns a column's name in one word, without its unit.
func base(name string) string {
	w := words(name)
	if len(w) > 1 && unitNamed(w[len(w)-1]) > 0 {
		w = w[:len(w)-1]
	}
	return strings.Join(w, "")
}
