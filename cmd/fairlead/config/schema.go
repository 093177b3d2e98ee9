package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	yaml "go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell/document"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// Keys lists every key in the order of the structs.
func Keys() []setting.Key {
	return setting.KeysOf[Config]("")
}

// schema returns the keys by path. It is built once, since every flag of every command looks
// its key up at start. Callers must not change it.
var schema = sync.OnceValue(func() map[string]setting.Key {
	m := make(map[string]setting.Key)
	for _, k := range Keys() {
		m[k.Path] = k
	}
	return m
})

// Setting is a key with its value.
type Setting struct {
	Key    string
	Value  string // as it would stand in a file; secrets are masked
	Source string // empty for the default
}

// Settings lists every key with its value and where that came from.
func (l *Loaded) Settings() []Setting {
	var settings []Setting
	for _, k := range Keys() {
		settings = append(settings, Setting{Key: k.Path, Value: setting.Text(reflect.ValueOf(l.Config).FieldByIndex(k.Index)), Source: l.sources[k.Path]})
	}
	return settings
}

// parseFile returns the line of each key of a file, every fault of form, and what has none. It returns a *[FaultsError] when nothing can be read of it.
func parseFile(path string, content []byte) (*fileWalk, error) {
	w := &fileWalk{path: path, keys: schema(), lines: make(map[string]int), good: make(map[string]any)}
	r := document.New(path)
	root := r.Root(content, fileBytesMax)
	for _, f := range r.Faults {
		w.faults = append(w.faults, setting.FileFault(f))
	}
	if root == nil {
		return nil, &setting.FaultsError{Faults: w.faults}
	}
	w.mapping(root, "")
	return w, nil
}

// fileWalk reads a file's tree along the schema.
type fileWalk struct {
	path   string
	keys   map[string]setting.Key
	lines  map[string]int
	faults []setting.Fault
	good   map[string]any // values without a fault, as nested as the file
}

// keep adds the value of a key to what has no fault.
func (w *fileWalk) keep(key string, n *yaml.Node) {
	var value any
	if err := n.Decode(&value); err != nil {
		w.fault(n, key, "cannot be read: "+err.Error(), "write it without a tag")
		return
	}
	at := w.good
	parts := strings.Split(key, ".")
	for _, name := range parts[:len(parts)-1] {
		below, ok := at[name].(map[string]any)
		if !ok {
			below = make(map[string]any)
			at[name] = below
		}
		at = below
	}
	at[parts[len(parts)-1]] = value
}

func (w *fileWalk) fault(n *yaml.Node, key, problem, remedy string) {
	w.faults = append(w.faults, setting.Fault{Key: key, Source: fmt.Sprintf("%s:%d", w.path, n.Line), Problem: problem, Remedy: remedy})
}

func (w *fileWalk) mapping(n *yaml.Node, prefix string) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n.Kind != yaml.MappingNode {
		if n.Tag != "!!null" {
			w.fault(n, strings.TrimSuffix(prefix, "."), "is not a mapping of keys to values", "write it as key: value")
		}
		return
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		key := prefix + name.Value
		if _, twice := w.lines[key]; twice {
			w.fault(name, key, "stands twice", "leave one")
			continue
		}
		k, isKey := w.keys[key]
		switch {
		case isKey:
			w.lines[key] = name.Line
			before := len(w.faults)
			w.value(k, value)
			if len(w.faults) == before {
				w.keep(key, value)
			}
		case w.isSection(key + "."):
			w.lines[key] = name.Line
			w.mapping(value, key+".")
		default:
			w.fault(name, key, "is not a key", w.unknownRemedy(key))
		}
	}
}

func (w *fileWalk) isSection(prefix string) bool {
	for path := range w.keys {
		if strings.HasPrefix(path, prefix) {
			return true
		}
	}
	return false
}

func (w *fileWalk) unknownRemedy(key string) string {
	var paths, siblings []string
	parent := key[:strings.LastIndexByte(key, '.')+1]
	for _, k := range Keys() {
		if strings.HasSuffix(k.Path, "."+key) {
			return "did you mean " + k.Path + "?" // the right name in the wrong place
		}
		paths = append(paths, k.Path)
		if rest, ok := strings.CutPrefix(k.Path, parent); ok {
			name, _, _ := strings.Cut(rest, ".")
			if !slices.Contains(siblings, parent+name) {
				siblings = append(siblings, parent+name)
			}
		}
	}
	if near, ok := document.Nearest(key, append(siblings, paths...)); ok {
		return "did you mean " + near + "?"
	}
	return "use " + strings.Join(siblings, ", ")
}

func (w *fileWalk) value(k setting.Key, n *yaml.Node) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if k.Type.Kind() == reflect.Slice {
		if n.Kind == yaml.SequenceNode {
			for _, item := range n.Content {
				if item.Kind != yaml.ScalarNode || item.Tag == "!!null" {
					w.fault(item, k.Path, "has an item that is not a text", "write it as [a, b]")
				}
			}
			return
		}
		if n.Kind != yaml.ScalarNode || n.Tag == "!!null" {
			w.fault(n, k.Path, "is not a list", "write it as [a, b]")
		}
		return
	}
	if n.Kind != yaml.ScalarNode {
		w.fault(n, k.Path, "is not a single value", "write it as "+k.Path[strings.LastIndexByte(k.Path, '.')+1:]+": value")
		return
	}
	if n.Tag == "!!null" {
		w.fault(n, k.Path, "has no value", "give it one or leave the key out")
		return
	}
	if problem := k.CheckText(n.Value); problem != "" {
		w.fault(n, k.Path, problem, "")
	}
}
