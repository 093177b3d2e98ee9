package lint

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// inheritedLogKeys lists the keys that a logger already has, by a pattern for the file's path.
var inheritedLogKeys = []struct {
	files *regexp.Regexp
	keys  []string
}{
	{regexp.MustCompile(``), []string{"time", "level", "msg"}},
	{regexp.MustCompile(`^(cell|control|migrate|cmd/fairlead/(agent|otlp))/`), []string{"agent"}},
	{
		regexp.MustCompile(`^dataplane/(cellstream|console|forward|gateway|gossip|signin)/`),
		[]string{"agent"},
	},
	{regexp.MustCompile(`^cell/|^control/controlserver/link`), []string{"cell"}},
	{regexp.MustCompile(`^control/consensus/`), []string{"cell", "role", "replica", "component"}},
	{regexp.MustCompile(`^dataplane/gossip/`), []string{"component"}},
	{regexp.MustCompile(`^dataplane/worker/`), []string{"worker", "session"}},
	{regexp.MustCompile(`^dataplane/worker/calls`), []string{"cell"}},
	{regexp.MustCompile(`^migrate/mover/`), []string{"migration"}},
}

// firstLogAttribute is the index of the first attribute among the arguments of a logger's method.
var firstLogAttribute = map[string]int{
	"Debug": 1, "Info": 1, "Warn": 1, "Error": 1,
	"DebugContext": 2, "InfoContext": 2, "WarnContext": 2, "ErrorContext": 2,
	"Log": 3, "LogAttrs": 3,
}

// CheckLogKeys checks that no log message repeats a key. Readers of JSON logs keep only one of the
// values, or reject the line.
func (t *Tree) CheckLogKeys() []Finding {
	var out findings
	for _, f := range t.files() {
		if f.Test || f.Generated {
			continue
		}

		var inherited []string
		for _, row := range inheritedLogKeys {
			if row.files.MatchString(f.Path) {
				inherited = append(inherited, row.keys...)
			}
		}

		for n := range ast.Preorder(f.Syntax) {
			keys := logKeys(logAttributes(n))
			for i, key := range keys {
				if slices.Contains(inherited, key) || slices.Contains(keys[:i], key) {
					out.addf(t.at(n.Pos()), "the log line already has the key %q: use another", key)
				}
			}
		}
	}
	return out
}

// logAttributes returns the attributes of a logger's call, or of a list that is built for one.
func logAttributes(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.CompositeLit:
		if n.Type != nil && types.ExprString(n.Type) == "[]any" {
			return n.Elts
		}
	case *ast.CallExpr:
		if method, ok := n.Fun.(*ast.SelectorExpr); ok {
			if first := firstLogAttribute[method.Sel.Name]; first > 0 && first < len(n.Args) {
				return n.Args[first:]
			}
		} else if types.ExprString(n.Fun) == "append" {
			list := strings.ToLower(types.ExprString(n.Args[0]))
			if strings.Contains(list, "args") || strings.Contains(list, "attrs") {
				return n.Args[1:]
			}
		}
	}
	return nil
}

// logKeys returns the literal keys of attributes, which are pairs or calls such as slog.Int.
func logKeys(attributes []ast.Expr) (keys []string) {
	for i := 0; i < len(attributes); i++ {
		key := attributes[i]
		call, isCall := key.(*ast.CallExpr)
		if isCall && len(call.Args) > 0 && strings.HasPrefix(types.ExprString(call.Fun), "slog.") {
			key = call.Args[0]
		} else {
			i++
		}

		if name, err := strconv.Unquote(types.ExprString(key)); err == nil && name != "" {
			keys = append(keys, name)
		}
	}
	return keys
}
