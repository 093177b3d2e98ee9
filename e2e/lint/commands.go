package lint

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
)

// commandStart matches a command line up to the place where an argument or a flag's value follows.
const commandStart = `fairlead( [a-z][a-z-]*){1,3}( --?[a-z-]+)* `

// CheckCommands checks that no suggested command is built by formatting or concatenating text.
// Arguments can contain user input, so display.Command must quote them.
func (t *Tree) CheckCommands() []Finding {
	formatted := regexp.MustCompile(commandStart + `%(\[\d\])?[sv]`)
	open := regexp.MustCompile(commandStart + `$`)
	var out findings
	check := func(e ast.Node, pattern *regexp.Regexp) {
		if sum, ok := e.(*ast.BinaryExpr); ok {
			e = sum.Y
		}
		lit, ok := e.(*ast.BasicLit)
		if !ok || lit.Kind != token.STRING {
			return
		}
		if text, err := strconv.Unquote(lit.Value); err == nil && pattern.MatchString(text) {
			out.addf(t.at(lit.Pos()), "build the suggested command with display.Command")
		}
	}
	for _, f := range t.files() {
		if f.Test || f.Generated || strings.HasPrefix(f.Path, "e2e/") {
			continue
		}
		for n := range ast.Preorder(f.Syntax) {
			switch n := n.(type) {
			case *ast.BasicLit:
				check(n, formatted)
			case *ast.BinaryExpr:
				if _, constant := n.Y.(*ast.BasicLit); n.Op == token.ADD && !constant {
					check(n.X, open)
				}
			}
		}
	}
	return out
}
