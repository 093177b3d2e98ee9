// Package document reads hand-written YAML files, such as policies, plans and scenarios. It also
// accepts JSON. Start with [Reader.Mapping].
//
// It owns the rules that these files share. An unknown key is rejected with a suggestion, instead
// of being silently ignored. A key may appear only once, and a file has one document. All errors
// are reported together, each with its line. The package does not know the keys' meaning: the
// caller lists the keys, each with a function that reads its value.
package document

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/textfile"
)

// Fault is one error in a file.
type Fault struct {
	File string // as it was given to New
	Line int    // 1-based; 0 for an error in the file as a whole
	cell.FieldError
}

func (f *Fault) Error() string {
	s := f.Problem
	if f.Field != "" {
		s = f.Field + " " + s
	}
	if f.Remedy != "" {
		s += ": " + f.Remedy
	}
	if f.File == "" {
		return s
	}
	if f.Line == 0 {
		return f.File + ": " + s
	}
	return fmt.Sprintf("%s:%d: %s", f.File, f.Line, s)
}

// Unwrap returns the field error without its position.
func (f *Fault) Unwrap() error { return &f.FieldError }

// FaultsError is returned for a file that cannot be used. It has every fault that was found, at
// least one, in the order of the text.
type FaultsError struct{ Faults []*Fault }

func (e *FaultsError) Error() string {
	lines := make([]string, len(e.Faults))
	for i, f := range e.Faults {
		lines[i] = f.Error()
	}
	return strings.Join(lines, "\n")
}

// Unwrap returns the faults.
func (e *FaultsError) Unwrap() []error {
	errs := make([]error, len(e.Faults))
	for i, f := range e.Faults {
		errs[i] = f
	}
	return errs
}

// Key is an allowed key of a mapping, with a function that receives its value and path. It is an
// alias of an unnamed struct so that long lists of keys can omit the field names.
type Key = struct {
	Name string
	Read func(n *yaml.Node, at string)
}

// Reader walks a file's tree and collects its errors.
type Reader struct {
	File   string
	Faults []*Fault
	// Respell, if set, returns another name to look up for a key that is not known.
	Respell func(name string) string
	lines   map[string]int // of each key, by its path
}

// New returns a Reader for a file, whose name prefixes each error.
func New(file string) *Reader { return &Reader{File: file, lines: make(map[string]int)} }

// Fault records an error in a field. line is 0 for the whole file.
func (r *Reader) Fault(line int, field, problem, remedy string) {
	r.Faults = append(r.Faults, &Fault{
		File: r.File, Line: line, Field: field, Problem: problem, Remedy: remedy,
	})
}

// Err returns every fault in the order of the text as a *[FaultsError], or nil.
func (r *Reader) Err() error {
	if len(r.Faults) == 0 {
		return nil
	}
	slices.SortStableFunc(r.Faults, func(a, b *Fault) int { return cmp.Compare(a.Line, b.Line) })
	return &FaultsError{Faults: r.Faults}
}

// Line returns the line of the key at a path, or false if it is absent.
func (r *Reader) Line(path string) (int, bool) {
	line, ok := r.lines[path]
	return line, ok
}

// ForgetLines is called between documents, whose paths are the same.
func (r *Reader) ForgetLines() { r.lines = make(map[string]int) }

// Root returns the root of a text's only document, or nil after an error. An empty text is an empty
// mapping. A text of more than bytesMax bytes is rejected before it is parsed.
func (r *Reader) Root(text []byte, bytesMax int) *yaml.Node {
	documents, ok := r.documents(text, bytesMax)
	switch {
	case !ok:
		return nil
	case len(documents) == 0:
		return &yaml.Node{Kind: yaml.MappingNode, Line: 1}
	case len(documents) > 1:
		r.Fault(documents[1].Line, "", "the file contains a second document", "remove one of them")
	}
	return documents[0].Content[0]
}

// Roots is Root for a text that may have any number of documents.
func (r *Reader) Roots(text []byte, bytesMax int) []*yaml.Node {
	roots, _ := r.documents(text, bytesMax)
	for i, document := range roots {
		roots[i] = document.Content[0]
	}
	return roots
}

func (r *Reader) documents(text []byte, bytesMax int) (documents []*yaml.Node, ok bool) {
	if len(text) > bytesMax {
		r.Fault(0, "", fmt.Sprintf("has %d bytes, but the limit is %d", len(text), bytesMax),
			"leave out values that equal the defaults, or use several files")
		return nil, false
	}

	text = textfile.Decode(text)
	if err := textfile.Check(text); err != nil {
		r.Fault(0, "", err.Error(), textfile.Remedy)
		return nil, false
	}

	text = unescapeJSON(text)
	d := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var next yaml.Node
		switch err := d.Decode(&next); {
		case errors.Is(err, io.EOF):
			return documents, true
		case err != nil:
			r.syntax(err, text)
			return nil, false
		// Templates often end with a separator, which begins an empty document.
		case len(next.Content) > 0 && next.Content[0].Tag != "!!null":
			documents = append(documents, &next)
		}
	}
}

// syntax records a YAML syntax error. It extracts the line from the decoder's message, and points
// out causes that are hard to see.
func (r *Reader) syntax(err error, text []byte) {
	problem, line := strings.TrimPrefix(err.Error(), "yaml: "), 0
	if rest, ok := strings.CutPrefix(problem, "line "); ok {
		number, said, _ := strings.Cut(rest, ": ")
		if n, err := strconv.Atoi(number); err == nil {
			line, problem = n, said
		}
	}

	remedy := "write it as YAML"
	for i, l := range bytes.Split(text, []byte("\n")) {
		if i+1 < line-1 || i > line {
			continue // the decoder is sometimes off by one line
		}

		blanks := l[:len(l)-len(bytes.TrimLeft(l, " \t"))]
		switch {
		case bytes.ContainsRune(blanks, '\t'):
			remedy = fmt.Sprintf("line %d is indented with a tab: use spaces", i+1)
		case bytes.ContainsRune(l, '\u00a0'):
			remedy = fmt.Sprintf("line %d has a no-break space: use a normal space", i+1)
		case needsQuotes(string(l)):
			remedy = fmt.Sprintf("line %d has a value that begins with * or @: put it in quotes",
				i+1)
		case bytes.HasPrefix(l, []byte("```")):
			remedy = "remove the lines with ```"
		}
	}

	if !utf8.Valid(text) {
		remedy = textfile.Remedy
	}
	r.Fault(line, "", problem, remedy)
}

// needsQuotes reports whether a line has a value that begins with a character that YAML reserves,
// such as a cron expression or a wildcard.
func needsQuotes(line string) bool {
	line = strings.TrimSpace(line) + " "
	starts := []string{": @", ": */", ": * ", "- * ", "[*]", "[*,", ", *]"}
	return slices.ContainsFunc(starts, func(s string) bool { return strings.Contains(line, s) })
}

// Mapping reads a mapping with the given keys, and returns false if n is not a mapping. at is its
// path, or empty for the whole file. A null node counts as an empty mapping.
func (r *Reader) Mapping(n *yaml.Node, at string, keys ...Key) bool {
	n = Resolved(n)
	if n.Kind != yaml.MappingNode {
		if n.Tag == "!!null" {
			return true
		}
		r.Fault(n.Line, at, "is not a mapping of keys to values", "write it as key: value")
		return false
	}
	seen := make(map[string]bool)
	content := r.Members(n, at)
	for i := 0; i+1 < len(content); i += 2 {
		name, value := content[i], content[i+1]
		key := name.Value
		known := slices.IndexFunc(keys, func(k Key) bool { return k.Name == key })
		if known < 0 && r.Respell != nil {
			other := r.Respell(key)
			known = slices.IndexFunc(keys, func(k Key) bool { return k.Name == other })
			if known >= 0 {
				key = other
			}
		}

		switch path := Under(at, key); {
		case known < 0:
			r.Fault(name.Line, path, "is not a known key", suggest(key, keys))
		case seen[key]:
			r.Fault(name.Line, path, "appears twice", "remove one of them")
		default:
			r.lines[path] = name.Line
			keys[known].Read(value, path)
		}
		seen[key] = true
	}
	return true
}

// suggest proposes the key that was probably meant, or lists the valid keys.
func suggest(name string, keys []Key) string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.Name
	}
	if near, ok := Nearest(name, names); ok {
		return "did you mean " + near + "?"
	}
	return "use " + strings.Join(names, ", ")
}

// Each calls read with each item of a list and its path.
func (r *Reader) Each(n *yaml.Node, at string, read func(n *yaml.Node, at string)) {
	n = Resolved(n)
	if n.Kind != yaml.SequenceNode {
		if n.Tag != "!!null" {
			r.Fault(n.Line, at, "is not a list", "write its items as - key: value")
		}
		return
	}
	for i, item := range n.Content {
		read(item, fmt.Sprintf("%s[%d]", at, i))
	}
}

// Scalar returns the text of a single value, and false after a fault.
func (r *Reader) Scalar(n *yaml.Node, at string) (string, bool) {
	n = Resolved(n)
	if n.Kind != yaml.ScalarNode {
		r.Fault(n.Line, at, "is not a single value", "write it as key: value")
		return "", false
	}
	if n.Tag == "!!null" {
		r.Fault(n.Line, at, "has no value", "give it a value, or remove the key")
		return "", false
	}
	return n.Value, true
}

// Text reads a text into to.
func (r *Reader) Text(name string, to *string) Key {
	return Key{name, func(n *yaml.Node, at string) {
		if s, ok := r.Scalar(n, at); ok {
			*to = s
		}
	}}
}

// Resolved returns the target of an alias, or n itself.
func Resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// Under returns the path of a key in a mapping.
func Under(at, name string) string {
	if at == "" {
		return name
	}
	return at + "." + name
}
