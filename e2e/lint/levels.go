package lint

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"strconv"
	"strings"
)

// CheckLevels finds names, strings and comments of the product that mention a feature level under
// the minimum. No agent serves at such a level, so only the replay and the repair of stored data
// may know it.
func (t *Tree) CheckLevels(minimum int) []Finding {
	mention := regexp.MustCompile(`(?i)levels?\s*([1-9]\d*)`)

	var out findings
	check := func(pos token.Pos, text string) {
		for _, m := range mention.FindAllStringSubmatch(text, -1) {
			if level, err := strconv.Atoi(m[1]); err == nil && level < minimum {
				out.addf(t.at(pos), "names feature level %d, which is under the minimum of %d: "+
					"delete it, or move it to replay.go or stored.go", level, minimum)
			}
		}
	}

	for _, f := range t.files() {
		if f.mayNameOldLevels() {
			continue
		}

		for _, comment := range f.Syntax.Comments {
			check(comment.Pos(), comment.Text())
		}
		for node := range ast.Preorder(f.Syntax) {
			switch n := node.(type) {
			case *ast.Ident:
				check(n.Pos(), n.Name)
			case *ast.BasicLit:
				check(n.Pos(), n.Value)
			}
		}
	}
	return out
}

// mayNameOldLevels reports whether a file handles stored data, or is no part of the product's
// source. Generated files repeat the schemas, which describe stored data too.
func (f *File) mayNameOldLevels() bool {
	name := path.Base(f.Path)
	return f.Test || f.Generated || strings.HasPrefix(f.Path, "e2e/") ||
		name == "replay.go" || name == "stored.go"
}
