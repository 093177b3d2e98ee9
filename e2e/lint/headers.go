package lint

import (
	"go/ast"
	"go/token"
	"go/types"
)

// CheckHeaders checks that the header of an if or switch statement hides no effect, as in
// "if page.More = true; ...". Readers skip to the condition and miss it.
func (t *Tree) CheckHeaders() []Finding {
	var out findings
	for _, f := range t.files() {
		if f.Generated {
			continue
		}
		for n := range ast.Preorder(f.Syntax) {
			var header ast.Stmt
			switch n := n.(type) {
			case *ast.IfStmt:
				header = n.Init
			case *ast.SwitchStmt:
				header = n.Init
			}
			if header != nil && !isIdiomaticHeader(header) {
				out.addf(t.at(header.Pos()),
					"the header hides an effect: put that statement on its own line")
			}
		}
	}
	return out
}

// isIdiomaticHeader reports whether the statement declares variables, or assigns the err or ok that
// the condition is about to check.
func isIdiomaticHeader(header ast.Stmt) bool {
	assignment, ok := header.(*ast.AssignStmt)
	if !ok {
		return false
	}
	last := types.ExprString(assignment.Lhs[len(assignment.Lhs)-1])
	return assignment.Tok == token.DEFINE || last == "err" || last == "ok"
}
