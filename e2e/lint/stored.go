package lint

import (
	"fmt"
	"go/ast"
	"slices"
	"strconv"
	"strings"
)

// The previous release may fail to read a stored value that it does not know, and a cell that was
// rolled back then has no leader. Every enumeration therefore counts as stored unless storedFile
// says otherwise, and may gain a member only together with a test of its feature level.
const (
	storedFile   = "e2e/lint/stored.txt"
	releasedFile = "e2e/lint/testdata/stored-released.txt"

	// baselineHead is the first line of releasedFile. It has the release's highest feature level.
	baselineHead = "feature level %d\n"
)

// The kinds of line in storedFile, which explains them.
const (
	unstoredLine = "unstored"
	levelLine    = "level"
)

// A declaration is one name in storedFile.
type declaration struct {
	kind, name, pos string
	level, test     string
}

func parseDeclarations(text string) (list []declaration, out findings) {
	for i, line := range strings.Split(text, "\n") {
		pos := fmt.Sprint(storedFile, ":", i+1)
		line, _, _ = strings.Cut(line, "#")

		switch words := strings.Fields(line); {
		case len(words) == 0:
		case words[0] == unstoredLine && len(words) > 2:
			for _, name := range words[2:] {
				list = append(list, declaration{unstoredLine, words[1] + "." + name, pos, "", ""})
			}
		case words[0] == levelLine && len(words) == 4:
			list = append(list, declaration{levelLine, words[2], pos, words[1], words[3]})
		default:
			out.addf(pos, "write unstored PACKAGE NAME..., or level NUMBER MEMBER TEST")
		}
	}
	return list, out
}

func (d declaration) names(m Member) bool {
	return d.name == m.Name || d.kind == unstoredLine && d.name == m.Set
}

func (m Member) String() string { return m.Name + " = " + m.Value }

// stored returns the members that are not declared as unstored.
func (e *Enumerations) stored(declared []declaration) []Member {
	return slices.DeleteFunc(slices.Clone(e.Members), func(m Member) bool {
		return slices.ContainsFunc(declared, func(d declaration) bool {
			return d.kind == unstoredLine && d.names(m)
		})
	})
}

// Baseline returns the text of releasedFile for a release of this tree.
func (e *Enumerations) Baseline(declarations string) string {
	declared, _ := parseDeclarations(declarations) // CheckStored reports mistakes

	var lines []string
	for _, m := range e.stored(declared) {
		lines = append(lines, m.String()+"\n")
	}
	slices.Sort(lines)
	return fmt.Sprintf(baselineHead, e.Level) + strings.Join(lines, "")
}

// CheckStored compares the stored enumerations with the last release's baseline.
func (t *Tree) CheckStored(e *Enumerations, declarations, baseline string) []Finding {
	declared, out := parseDeclarations(declarations)
	released := strings.FieldsFunc(baseline, func(r rune) bool { return r == '\n' || r == '\r' })

	var level int
	if _, err := fmt.Sscanf(baseline, baselineHead, &level); err != nil {
		out.addf(releasedFile, "does not begin with the release's feature level: %v", err)
		return out
	}
	released, next := released[1:], level+1
	if e.LevelMin > level {
		out.addf(releasedFile, "the last release ends at feature level %d, and could not run "+
			"together with a cell.LevelMin of %d", level, e.LevelMin)
	}

	current := map[string]bool{}
	for _, m := range e.stored(declared) {
		current[m.String()] = true
		gated := slices.ContainsFunc(declared, func(d declaration) bool { return d.names(m) })
		if !gated && !slices.Contains(released, m.String()) {
			out.addf(m.Pos, "the last release cannot read %v: store it only from feature level %d, "+
				"and add `level %[2]d %[3]s TEST` to %s; or declare there that %s is never stored",
				m, next, m.Name, storedFile, m.Set)
		}
	}
	for _, line := range released {
		if !current[line] {
			out.addf(releasedFile, "the last release may have stored %s: keep that value, and "+
				"edit this file only to follow a new name", line)
		}
	}

	for _, d := range declared {
		if problem := t.checkDeclaration(e, d, next); problem != "" {
			out.addf(d.pos, "%s %s", d.name, problem)
		}
	}
	return out
}

// checkDeclaration returns what is wrong with a declaration, or the empty string.
func (t *Tree) checkDeclaration(e *Enumerations, d declaration, nextLevel int) string {
	member := d.name[strings.LastIndex(d.name, ".")+1:]
	switch {
	case !slices.ContainsFunc(e.Members, d.names):
		return "does not exist: delete it"
	case d.kind == unstoredLine && e.Encoded[d.name] != "":
		return "is declared as unstored, but is encoded at " + e.Encoded[d.name]
	case d.kind == unstoredLine:
		return ""
	case d.level != strconv.Itoa(nextLevel):
		return fmt.Sprintf("needs the unreleased level %d; if it is released, delete the line",
			nextLevel)
	case !t.testUses(d.test, member, "Level"+d.level):
		return fmt.Sprintf("needs a test named %s that uses %s and cell.Level%s",
			d.test, member, d.level)
	}
	return ""
}

// testUses reports whether a test of that name contains all the identifiers or literals.
func (t *Tree) testUses(test string, words ...string) bool {
	for _, f := range t.files() {
		for _, decl := range f.Syntax.Decls {
			if fn, ok := decl.(*ast.FuncDecl); !ok || !f.Test || fn.Name.Name != test {
				continue
			}

			used := map[string]bool{}
			for node := range ast.Preorder(decl) {
				switch n := node.(type) {
				case *ast.Ident:
					used[n.Name] = true
				case *ast.BasicLit:
					used[n.Value] = true
				}
			}
			if !slices.ContainsFunc(words, func(word string) bool { return !used[word] }) {
				return true
			}
		}
	}
	return false
}
