package lint

import (
	"cmp"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
)

// functionStatementsMax keeps a function short enough to review at once. It counts statements, so
// that blank lines, comments and wrapped lines cost nothing.
const functionStatementsMax = 60

// vagueNames lists vague package names, which attract unrelated code.
func vagueNames() []string {
	return []string{
		"base", "common", "helper", "helpers", "misc", "models", "shared", "structs", "types",
		"util", "utils",
	}
}

// CheckDocs checks that every package written by hand has exactly one package doc, in the usual
// form.
func (t *Tree) CheckDocs() []Finding {
	var out findings
	for _, p := range t.Packages {
		if p.Generated() {
			continue
		}
		// A package that is all tests has its doc in one of them.
		onlyTests := !slices.ContainsFunc(p.Files, func(f *File) bool { return !f.Test })
		var docs []*File
		for _, f := range p.Files {
			if f.Syntax.Doc != nil && f.Test == onlyTests {
				docs = append(docs, f)
			}
		}
		start := "Package " + p.Name() + " "
		if p.Name() == "main" {
			start = "Command " + path.Base(p.Dir) + " "
		}
		switch {
		case len(docs) == 0:
			out.addf(p.Dir, "no package doc: one file says %q, then what it owns and refuses",
				start+"...")
		case len(docs) > 1:
			out.addf(docs[1].Path, "a second package doc; the first is in %s", docs[0].Path)
		case !strings.HasPrefix(docs[0].Syntax.Doc.Text(), start):
			out.addf(docs[0].Path, "the package doc starts %q", start)
		}
	}
	return out
}

// CheckNames checks that package names are descriptive and unique, so that a name in prose or in an
// error is unambiguous.
func (t *Tree) CheckNames() []Finding {
	var out findings
	first := map[string]string{}
	for _, p := range t.Packages {
		name := p.Name()
		if slices.Contains(vagueNames(), name) || slices.Contains(vagueNames(), path.Base(p.Dir)) {
			out.addf(p.Dir, "the name says nothing: put each thing where it is used")
		}
		if name == "main" {
			continue
		}
		if other, ok := first[name]; ok {
			out.addf(p.Dir, "%s is also called %s: package names are unique in the tree",
				other, name)
			continue
		}
		first[name] = p.Dir
	}
	return out
}

// CheckSleeps checks that no test sleeps, since a sleep is too long on a fast machine and too short
// on a slow one. Sleeps are allowed in synctest bubbles, where time is simulated, and in functions
// that only bubbles call.
func (t *Tree) CheckSleeps() []Finding {
	var out findings
	for _, p := range t.Packages {
		bubbled := p.bubbled()
		for _, f := range p.Files {
			if !f.Test {
				continue
			}
			for n := range ast.Preorder(f.Syntax) {
				if f.refersTo(n, "time", "Sleep") && !bubbled.contain(n.Pos()) {
					out.addf(t.at(n.Pos()),
						"a test sleeps: use testing/synctest, wait for a signal, "+
							"or poll an observable event with a deadline")
				}
			}
		}
	}
	return out
}

// spans is a set of source ranges.
type spans []ast.Node

func (s spans) contain(pos token.Pos) bool {
	return slices.ContainsFunc(s, func(n ast.Node) bool { return n.Pos() <= pos && pos < n.End() })
}

// bubbled returns the code that runs only in synctest bubbles: the arguments of synctest.Test, and
// functions referenced only from such code. It matches by name, so an unrelated use of the same
// name conservatively excludes a function.
func (p *Package) bubbled() spans {
	var bubbles spans
	var helpers []*ast.FuncDecl
	mentions := map[string][]token.Pos{}
	for _, f := range p.Files {
		if !f.Test {
			continue
		}
		for n := range ast.Preorder(f.Syntax) {
			switch n := n.(type) {
			case *ast.FuncDecl:
				helpers = append(helpers, n)
			case *ast.Ident:
				mentions[n.Name] = append(mentions[n.Name], n.Pos())
			case *ast.CallExpr:
				if f.refersTo(n.Fun, "testing/synctest", "Test") && len(n.Args) == 2 {
					bubbles = append(bubbles, n.Args[1])
				}
			}
		}
	}
	// Assume that every function is a bubble helper until a reference elsewhere disproves it.
	for {
		inside := slices.Clone(bubbles)
		for _, h := range helpers {
			inside = append(inside, h)
		}
		kept := slices.DeleteFunc(slices.Clone(helpers), func(h *ast.FuncDecl) bool {
			others := slices.DeleteFunc(slices.Clone(mentions[h.Name.Name]), spans{h}.contain)
			return len(others) == 0 ||
				slices.ContainsFunc(others, func(at token.Pos) bool { return !inside.contain(at) })
		})
		if len(kept) == len(helpers) {
			return inside
		}
		helpers = kept
	}
}

// refersTo reports whether n is one of the named members of an imported package.
func (f *File) refersTo(n ast.Node, imported string, members ...string) bool {
	sel, ok := n.(*ast.SelectorExpr)
	if !ok || !slices.Contains(members, sel.Sel.Name) {
		return false
	}
	return slices.ContainsFunc(f.Syntax.Imports, func(spec *ast.ImportSpec) bool {
		local := cmp.Or(spec.Name, ast.NewIdent(path.Base(imported)))
		return importPath(spec) == imported && types.ExprString(sel.X) == local.Name
	})
}

// CheckFunctionLength checks functions outside tests and generated code.
func (t *Tree) CheckFunctionLength() []Finding {
	var out findings
	for _, f := range t.files() {
		if f.Test || f.Generated {
			continue
		}
		for _, decl := range f.Syntax.Decls {
			d, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			if count := countStatements(d); count > functionStatementsMax {
				out.addf(t.at(d.Pos()),
					"%s has %d statements, more than %d: move a step into its own function",
					d.Name.Name, count, functionStatementsMax)
			}
		}
	}
	return out
}

// countStatements counts the statements in all blocks of a function, including its closures. The
// header of an if, for or switch belongs to that statement, and a case label is not a statement.
func countStatements(function *ast.FuncDecl) int {
	count := 0
	for node := range ast.Preorder(function) {
		switch node := node.(type) {
		case *ast.BlockStmt:
			count += len(node.List)
		case *ast.CaseClause:
			count += len(node.Body) - 1 // the enclosing block has counted the label
		case *ast.CommClause:
			count += len(node.Body) - 1
		}
	}
	return count
}
