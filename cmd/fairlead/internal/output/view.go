package output

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/text/display"
)

// View declares how one kind of object is printed.
type View[T proto.Message] struct {
	Name func(T) string // for -o name
	// Fields must add the same columns for every object, including an empty one.
	Fields func(T, *Fields)
}

// NewView returns a view.
func NewView[T proto.Message](name func(T) string, fields func(T, *Fields)) View[T] {
	return View[T]{name, fields}
}

// Print prints one object in the requested format.
func (v View[T]) Print(p *Printer, item T) error {
	var f Fields
	if p.Human() {
		v.Fields(item, &f)
	}
	return p.Result(v.Name(item), item, f)
}

// List prints a list that arrives in pages. Machine-readable formats get a single object with all
// items. The caller must close it.
type List[T proto.Message] struct {
	listWriter
	view View[T]
}

// listWriter is the part of a list that does not depend on the type of its items.
type listWriter struct {
	p       *Printer
	columns picked
	started bool
	yaml    []byte // buffered, because YAML needs the whole list
}

// NewList returns a list that p prints according to view.
func NewList[T proto.Message](p *Printer, view View[T]) *List[T] {
	var none T
	var header Fields
	if empty, ok := none.ProtoReflect().New().Interface().(T); ok && p.Human() {
		view.Fields(empty, &header)
	}
	columns := Columns(header.columns...)
	return &List[T]{listWriter{p: p, columns: picked{columns, pick(columns, p.Wide())}}, view}
}

// WriteList prints a complete list.
func WriteList[T proto.Message](p *Printer, view View[T], items []T) error {
	list := NewList(p, view)
	if err := list.Add(items...); err != nil {
		return err
	}
	return list.Close()
}

// Add writes items. Each call's rows are aligned among themselves.
func (l *List[T]) Add(items ...T) error {
	entries := make([]listItem, len(items))
	for i, item := range items {
		var f Fields
		if l.p.Human() {
			l.view.Fields(item, &f)
		}
		entries[i] = listItem{item, l.view.Name(item), f.row}
	}
	return l.add(entries)
}

type listItem struct {
	message proto.Message
	name    string
	row     []string
}

func (l *listWriter) add(items []listItem) error {
	if len(items) == 0 {
		return nil
	}
	switch l.p.Format {
	case FormatName:
		var b strings.Builder
		for _, item := range items {
			b.WriteString(item.name + "\n")
		}
		return l.p.write([]byte(b.String()))
	case FormatJSON, FormatYAML:
		return l.addJSON(items)
	case FormatTable, FormatWide:
		rows := make([][]string, len(items))
		for i, item := range items {
			rows[i] = item.row
		}
		first := !l.started
		l.started = true
		return writeTable(l.p.Out, l.columns, rows, first)
	default:
		panic("output: no format " + string(l.p.Format))
	}
}

func (l *listWriter) addJSON(items []listItem) error {
	var b []byte
	for _, item := range items {
		if l.started {
			b = append(b, ',')
		} else {
			b = append(b, "{\n  \"items\": ["...)
		}
		l.started = true
		b = append(b, "\n    "...)
		var err error
		if b, err = AppendMessage(b, item.message, "    ", false); err != nil {
			return err
		}
	}
	if l.p.Format == FormatYAML {
		l.yaml = append(l.yaml, b...)
		return nil
	}
	return l.p.write(display.JSON(b))
}

// Close ends the list. It must be called once, after the last Add, when nothing failed.
func (l *listWriter) Close() error {
	switch l.p.Format {
	case FormatJSON:
		if !l.started {
			return l.p.write([]byte("{\n  \"items\": []\n}\n"))
		}
		return l.p.write([]byte("\n  ]\n}\n"))
	case FormatYAML:
		if !l.started {
			return l.p.Document([]byte(`{"items": []}`))
		}
		return l.p.Document(append(l.yaml, "]}"...))
	case FormatTable, FormatWide:
		if !l.started {
			return writeTable(l.p.Out, l.columns, nil, true)
		}
	case FormatName:
	}
	return nil
}
