package lint

import (
	"go/ast"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

// skipsByDefault matches the functions that can keep a test out of a plain go test.
var skipsByDefault = regexp.MustCompile(`^simulated\.Run$|\.(Need[A-Z]\w*|Skip|Skipf|SkipNow)$`)

// Each row of the first table in e2e/README.md names tests that a plain go test runs on a cluster.
func TestMainPathRunsByDefault(t *testing.T) {
	const page, dir = "e2e/README.md", "e2e/cluster"
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}

	_, body, found := strings.Cut(readText(t, root, page), "---|\n")
	if !found {
		t.Fatalf("%s has no table", page)
	}
	rows, _, _ := strings.Cut(body, "\n\n")

	functions := functionsIn(t, dir)
	for row := range strings.Lines(rows) {
		tests := namedTest.FindAllStringSubmatch(row, -1)
		if tests == nil {
			t.Errorf("%s has a row without a test: %s", page, row)
		}

		for _, test := range tests {
			name, used := test[2], map[string]bool{}
			addUses(used, functions, name)
			if !used["simulated.RunInSample"] || !used["harness.StartCluster"] {
				t.Errorf("%s names %s, but %s has no such test that starts a cluster with "+
					"simulated.RunInSample", page, name, dir)
			}
			for use := range used {
				if skipsByDefault.MatchString(use) {
					t.Errorf("%s says that %s runs by default, but it uses %s", page, name, use)
				}
			}
		}
	}
}

// functionsIn returns a package's functions by name, without its methods.
func functionsIn(t *testing.T, dir string) map[string]*ast.FuncDecl {
	functions := map[string]*ast.FuncDecl{}
	for _, p := range loadModule(t).Packages {
		if p.Dir != dir {
			continue
		}
		for _, f := range p.Files {
			for _, decl := range f.Syntax.Decls {
				if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil {
					functions[fn.Name.Name] = fn
				}
			}
		}
	}
	return functions
}

// addUses adds the names that a function uses, directly or through other functions of its package.
func addUses(used map[string]bool, functions map[string]*ast.FuncDecl, name string) {
	if used[name] || functions[name] == nil {
		return
	}

	used[name] = true
	for node := range ast.Preorder(functions[name].Body) {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			used[types.ExprString(node)] = true
		case *ast.Ident:
			addUses(used, functions, node.Name)
		}
	}
}
