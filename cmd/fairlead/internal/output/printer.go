package output

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/text/display"
)

// Column is one column of a table.
type Column struct {
	Name string
	Wide bool // only with -o wide
}

// Columns returns columns by their names. A name in brackets is shown only with -o wide.
func Columns(names ...string) []Column {
	columns := make([]Column, len(names))
	for i, name := range names {
		columns[i] = Column{Name: strings.Trim(name, "[]"), Wide: strings.HasPrefix(name, "[")}
	}
	return columns
}

// Printer prints results to Out. It is not safe for concurrent use.
type Printer struct {
	Out    io.Writer
	Format Format
}

// Wide reports whether all details were requested.
func (p *Printer) Wide() bool { return p.Format == FormatWide }

// Human reports whether the format is human-readable.
func (p *Printer) Human() bool { return p.Format == FormatTable || p.Format == FormatWide }

// Object prints one object in a machine-readable format: its name, if it has one, or the whole
// object as JSON or YAML. If [Printer.Human] is true, the caller must print the object itself.
func (p *Printer) Object(name string, m proto.Message) error {
	switch p.Format {
	case FormatName:
		if name == "" {
			return nil
		}
		return p.write([]byte(name + "\n"))
	case FormatYAML, FormatJSON:
		b, err := AppendMessage(nil, m, "", false)
		if err != nil {
			return err
		}
		return p.Document(b)
	case FormatTable, FormatWide:
		panic("output: Object is for machines, and " + string(p.Format) + " is not")
	default:
		panic("output: no format " + string(p.Format))
	}
}

// Line prints m as one line of JSON, or as one document of a YAML stream. It is for repeated
// output.
func (p *Printer) Line(m proto.Message) error {
	b, err := AppendMessage(nil, m, "", true)
	if err != nil {
		return err
	}
	if p.Format != FormatYAML {
		return p.write(append(display.JSON(b), '\n'))
	}
	if err := p.write([]byte("---\n")); err != nil {
		return err
	}
	return p.Document(b)
}

// Document prints existing JSON text in the requested machine-readable format.
func (p *Printer) Document(b []byte) error {
	if p.Format == FormatYAML {
		y, err := yamlOf(b)
		if err != nil {
			return err
		}
		return p.write(y)
	}
	return p.write(append(display.JSON(b), '\n'))
}

// Value is like [Printer.Object], but for a value that is not an API message. It prints a name even
// if it is empty.
func (p *Printer) Value(name string, v any) error {
	if p.Format == FormatName {
		return p.Text(name)
	}
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("as JSON: %w", err)
	}
	return p.Document(text)
}

func (p *Printer) write(b []byte) error {
	if _, err := p.Out.Write(b); err != nil {
		return fmt.Errorf("writing the output: %w", err)
	}
	return nil
}

// Section prints one of several tables in a result, even if it has no rows.
func (p *Printer) Section(columns []Column, rows [][]string) error {
	return writeTable(p.Out, picked{columns, pick(columns, p.Wide())}, rows, true)
}

// Pair is a line of a description.
type Pair struct{ Key, Value string }

// Describe prints one pair per line with the values aligned, including each line of a multi-line
// value. It omits pairs whose value is empty or [None].
func (p *Printer) Describe(pairs []Pair) error {
	var rows [][]string
	for _, pair := range pairs {
		if pair.Value == "" || pair.Value == None {
			continue
		}
		key := pair.Key + ":"
		for line := range strings.SplitSeq(pair.Value, "\n") {
			rows = append(rows, []string{key, display.Line(strings.ReplaceAll(line, "\t", "    "))})
			key = ""
		}
	}
	return align(p.Out, rows)
}

// Text prints one or more lines. In human-readable formats it escapes invisible characters.
func (p *Printer) Text(line string) error {
	if p.Human() {
		line = display.Block(line)
	}
	return p.write([]byte(line + "\n"))
}
