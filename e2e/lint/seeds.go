package lint

import "go/ast"

// CheckSeeds finds packages whose property tests draw other cases in each run. A rare case would
// fail a user's first test run, or an unrelated change.
func (t *Tree) CheckSeeds() []Finding {
	var out findings
	for _, p := range t.Packages {
		hasProperties := p.testsReferTo("pgregory.net/rapid", "Check", "MakeCheck")
		if hasProperties && !p.testsReferTo(module+"/e2e/testenv", "FixSeed", "Run") {
			out.addf(p.Dir, "rapid has no fixed seed: call testenv.FixSeed from TestMain")
		}
	}
	return out
}

// testsReferTo reports whether a test file uses one of these names of an imported package.
func (p *Package) testsReferTo(imported string, names ...string) bool {
	for _, f := range p.Files {
		if !f.Test {
			continue
		}
		for n := range ast.Preorder(f.Syntax) {
			if f.refersTo(n, imported, names...) {
				return true
			}
		}
	}
	return false
}
