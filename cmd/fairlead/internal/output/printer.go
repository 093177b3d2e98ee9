package output

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/lib/text/display"
)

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
	switch {
	case p.Human():
		panic("output: Object is for machines, and " + string(p.Format) + " is not")
	case p.Format == FormatName && name == "":
		return nil
	case p.Format == FormatName:
		return p.Text(name)
	}

	b, err := AppendMessage(nil, m, "", false)
	if err != nil {
		return err
	}
	return p.Document(b)
}

// Line prints m as one line of JSON, or as one document of a YAML stream. It is for repeated
// output.
func (p *Printer) Line(m proto.Message) error {
	b, err := AppendMessage(nil, m, "", true)
	if err != nil {
		return err
	}
	return p.DocumentLine(b)
}

// DocumentLine is like [Printer.Line] for existing JSON text, which must be on one line.
func (p *Printer) DocumentLine(b []byte) error {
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

// Pair is a line of a description.
type Pair struct{ Key, Value string }

// Text prints one or more lines. In human-readable formats it escapes invisible characters.
func (p *Printer) Text(line string) error {
	if p.Human() {
		line = display.Block(line)
	}
	return p.write([]byte(line + "\n"))
}

// Print prints blocks in human-readable form.
func (p *Printer) Print(blocks ...Block) error {
	return p.write([]byte(Fields{blocks: blocks}.render(p.Wide())))
}

// Result prints v in a machine-readable format, or else the blocks. v is an API message or another
// value with a JSON form.
func (p *Printer) Result(name string, v any, blocks ...Block) error {
	if p.Human() {
		return p.Print(blocks...)
	}
	if m, ok := v.(proto.Message); ok {
		return p.Object(name, m)
	}
	return p.Value(name, v)
}

// Resultf is [Printer.Result] for one formatted sentence.
func (p *Printer) Resultf(name string, v any, format string, args ...any) error {
	return p.Result(name, v, Text(fmt.Sprintf(format, args...)))
}

// Items is [Printer.Result] for a list of values that are not API messages.
func (p *Printer) Items(names []string, items any, blocks ...Block) error {
	return p.Result(strings.Join(names, "\n"), map[string]any{"items": items}, blocks...)
}

// Format is an output format.
type Format string

// The formats.
const (
	FormatTable Format = "table" // aligned columns for people
	FormatWide  Format = "wide"  // the same with every column
	FormatJSON  Format = "json"  // one object, or {"items": [...]}
	FormatYAML  Format = "yaml"  // the same as YAML
	FormatName  Format = "name"  // only ids, one per line, for use as other commands' arguments
)

// Formats lists the formats by name.
func Formats() []string {
	return []string{
		string(FormatTable), string(FormatWide), string(FormatJSON), string(FormatYAML), string(FormatName),
	}
}
