package leader

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyTheWorkforceChangesLeases(t *testing.T) {
	fset, files := parseSources(t)

	// The package's own types resolve without its imports, so those errors do not matter.
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{Error: func(error) {}}
	pkg, _ := config.Check("leader", fset, files, info)
	leasePointer := types.NewPointer(pkg.Scope().Lookup("lease").Type())

	writes := 0
	for _, file := range files {
		for n := range ast.Preorder(file) {
			for _, target := range writtenBy(n) {
				if !reachedThrough(info, target, leasePointer) {
					continue
				}

				writes++
				if at := fset.Position(n.Pos()); !strings.HasPrefix(at.Filename, "workforce") {
					t.Errorf("%v changes a lease: add a method to the workforce instead", at)
				}
			}
		}
	}
	if writes == 0 {
		t.Error("found no change of a lease, even in the workforce")
	}
}

func parseSources(t *testing.T) (*token.FileSet, []*ast.File) {
	t.Helper()
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return fset, files
}

// writtenBy returns the expressions that a node assigns to, or takes the address of.
func writtenBy(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			return []ast.Expr{n.X}
		}
	}
	return nil
}

// reachedThrough reports whether the last pointer on the way to a variable has the given type.
func reachedThrough(info *types.Info, e ast.Expr, pointer types.Type) bool {
	var owner ast.Expr
	switch e := e.(type) {
	case *ast.SelectorExpr:
		owner = e.X
	case *ast.StarExpr:
		owner = e.X
	default:
		return false
	}

	if p, ok := info.TypeOf(owner).(*types.Pointer); ok {
		return types.Identical(p, pointer)
	}
	return reachedThrough(info, owner, pointer)
}
