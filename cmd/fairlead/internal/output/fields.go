package output

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
)

// Text is a value whose layout is kept. An empty one leaves a table's cell blank, and one with
// several lines takes as many in a description. Control characters are still escaped.
type Text string

// format returns a value for a table or a description. Anything but a [Text] is escaped to one
// line, so that untrusted text cannot forge other fields, and is [None] if it is empty.
func format(value any) string {
	if text, ok := value.(Text); ok {
		return string(text)
	}
	return Safe(fmt.Sprint(value))
}

// Fields collects the human-readable forms of an object: its row in a list, and its description.
// A description has named lines, of which the empty ones are omitted, and then tables.
type Fields struct {
	columns, row []string
	lines        []Pair
	tables       []*Table
}

// Add adds a field to both the row and the description.
func (f *Fields) Add(name string, value any) {
	f.Column(strings.ToUpper(name), value)
	f.Line(strings.Trim(name, "[]"), value)
}

// Column adds a field to the row. A name in brackets is shown only with -o wide.
func (f *Fields) Column(name string, value any) {
	f.columns = append(f.columns, name)
	f.row = append(f.row, format(value))
}

// Line adds a field to the description.
func (f *Fields) Line(name string, value any) {
	f.lines = append(f.lines, Pair{name, format(value)})
}

// Linef adds a formatted field to the description.
func (f *Fields) Linef(name, format string, args ...any) {
	f.Line(name, fmt.Sprintf(format, args...))
}

// Table adds a table to the description. It is omitted if it gets no rows.
func (f *Fields) Table(columns ...string) *Table {
	t := NewTable(columns...)
	f.tables = append(f.tables, t)
	return t
}

// Table collects the rows of a table.
type Table struct {
	ShowEmpty bool // print the header in a description even without rows

	columns []Column
	rows    [][]string
}

// NewTable returns an empty table. A column in brackets is shown only with -o wide.
func NewTable(columns ...string) *Table { return &Table{columns: Columns(columns...)} }

// Add adds a row, which must have a value for each column.
func (t *Table) Add(values ...any) {
	row := make([]string, len(values))
	for i, value := range values {
		row[i] = format(value)
	}
	t.rows = append(t.rows, row)
}

// Truncate replaces the rows after the first n with one that counts them.
func (t *Table) Truncate(n int) {
	if more := len(t.rows) - n; more > 0 {
		last := make([]string, len(t.columns))
		last[0] = fmt.Sprintf("(%d more)", more)
		t.rows = append(t.rows[:n], last)
	}
}

// Table prints a table, even if it has no rows.
func (p *Printer) Table(t *Table) error { return p.Section(t.columns, t.rows) }

// Append prints each table that has rows, after a blank line.
func (p *Printer) Append(tables ...*Table) error {
	for _, t := range tables {
		if len(t.rows) == 0 && !t.ShowEmpty {
			continue
		}
		if err := cmp.Or(p.Text(""), p.Table(t)); err != nil {
			return err
		}
	}
	return nil
}

// Print prints a description.
func (p *Printer) Print(f Fields) error {
	return cmp.Or(p.Describe(f.lines), p.Append(f.tables...))
}

// Result prints m in a machine-readable format, or else its description.
func (p *Printer) Result(name string, m proto.Message, f Fields) error {
	if !p.Human() {
		return p.Object(name, m)
	}
	return p.Print(f)
}

// Resultf prints m in a machine-readable format, or else a formatted sentence.
func (p *Printer) Resultf(name string, m proto.Message, format string, args ...any) error {
	if !p.Human() {
		return p.Object(name, m)
	}
	return p.Text(fmt.Sprintf(format, args...))
}
