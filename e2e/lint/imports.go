package lint

import (
	"fmt"
	"go/ast"
	"path"
	"slices"
	"strings"
)

// rowOf returns the row that governs the package in dir: its own, or the longest that ends in
// "/...".
func rowOf(layers []Layer, dir string) (Layer, bool) {
	best, found := Layer{}, false
	for _, l := range layers {
		if l.Path == dir {
			return l, true
		}
		prefix, ok := strings.CutSuffix(l.Path, "...")
		if ok && strings.HasPrefix(dir, prefix) && len(l.Path) > len(best.Path) {
			best, found = l, true
		}
	}
	return best, found
}

// CheckUnusedRules checks that every arrow in the import table is used, so that the table shows the
// real dependencies.
func (t *Tree) CheckUnusedRules(layers []Layer) []Finding {
	used := map[[2]string]bool{}
	for _, p := range t.Packages {
		row, _ := rowOf(layers, p.Dir)
		for _, f := range p.Files {
			for _, spec := range f.Syntax.Imports {
				to := strings.TrimPrefix(importPath(spec), module+"/")
				arrow := [2]string{row.Path, to}
				used[arrow] = used[arrow] || !f.Test
			}
		}
	}
	var out findings
	for _, row := range layers {
		for _, to := range row.May {
			if !used[[2]string{row.Path, to}] {
				out.addf(row.Path, "remove the unused import rule for %s", to)
			}
		}
	}
	return out
}

// CheckLayers checks the table itself against the architecture rules, so that no row allows a
// forbidden import.
func CheckLayers(layers []Layer) []Finding {
	var out findings
	seen := map[string]bool{}
	for _, l := range layers {
		at := "row " + l.Path
		if seen[l.Path] {
			out.addf(at, "a second row for the same package")
		}
		seen[l.Path] = true
		if len(l.Also) > 0 && (l.Kind != Pure || l.Why == "") {
			out.addf(at, "Also is for pure packages and needs a Why")
		}
		for _, to := range l.May {
			target, ok := rowOf(layers, to)
			if !ok {
				out.addf(at, "may import %s, which has no row", to)
				continue
			}
			if text := violatedRule(l, target); text != "" {
				out.addf(at, "may import %s: %s", to, text)
			}
		}
	}
	return append(out, cycles(layers)...)
}

// violatedRule returns the rule that forbids an import in the table, or "".
func violatedRule(from, to Layer) string {
	fromTop, toTop := top(from.Path), top(to.Path)
	switch {
	case from.Kind == Wiring || from.Kind == Proof:
		return ""
	case from.Kind == Simulation && to.Kind == Simulation:
		return ""
	case to.Kind == Simulation && strings.HasPrefix(from.Path, "dataplane/incident"):
		return "" // The incident service simulates mitigations.
	case to.Kind == Wiring || to.Kind == Proof || to.Kind == Simulation:
		return "only cmd, e2e and tests stand above it"
	case from.Kind == Pure && to.Kind != Pure:
		return "pure packages import pure packages only"
	case from.Kind == Simulation && to.Kind != Pure:
		return "the simulator runs pure packages only"
	case from.Kind == Wire && to.Kind != Wire && to.Kind != Pure:
		return "the wire knows the vocabulary only"
	case from.Kind == Edge && strings.HasPrefix(to.Path, "cell/lib/"):
		return "" // They only extend the standard library.
	case from.Kind == Edge && to.Kind == Edge && fromTop != toTop:
		return "edges of different folders meet only in cmd/fairlead"
	case toTop == "control" && fromTop != "control" && from.Kind != Simulation:
		return "no arrow runs up into control"
	}
	return ""
}

// cycles finds import cycles in the table. The compiler would find one only once all its imports
// are used.
func cycles(layers []Layer) []Finding {
	reach := func(start Layer) bool {
		visited := map[string]bool{}
		next := slices.Clone(start.May)
		for len(next) > 0 {
			p := next[len(next)-1]
			next = next[:len(next)-1]
			if p == start.Path {
				return true
			}
			if visited[p] {
				continue
			}
			visited[p] = true
			if l, ok := rowOf(layers, p); ok {
				next = append(next, l.May...)
			}
		}
		return false
	}
	var out findings
	for _, l := range layers {
		if reach(l) {
			out.addf("row "+l.Path, "can reach itself through the table")
		}
	}
	return out
}

func importPath(spec *ast.ImportSpec) string { return strings.Trim(spec.Path.Value, "\"`") }

func top(dir string) string {
	first, _, _ := strings.Cut(dir, "/")
	return first
}

// CheckImports checks every import of the tree against the table.
func (t *Tree) CheckImports(layers []Layer) []Finding {
	var out findings
	for _, p := range t.Packages {
		if !slices.Contains(topLevel(), top(p.Dir)) {
			out.addf(p.Dir, "packages live below %s", strings.Join(topLevel(), ", "))
			continue
		}
		row, ok := rowOf(layers, p.Dir)
		if !ok {
			out.addf(p.Dir,
				"the package has no row in the import table: add {Path: %q, "+
					"...} to Layers in e2e/lint/layers.go", p.Dir)
			continue
		}
		for _, f := range p.Files {
			for _, spec := range f.Syntax.Imports {
				if text := forbidden(layers, row, f, importPath(spec)); text != "" {
					out.addf(t.at(spec.Pos()), "%s", text)
				}
			}
		}
	}
	return out
}

// forbidden returns why a file in the row's package may not import the path, or "".
func forbidden(layers []Layer, row Layer, f *File, imported string) string {
	for lib, owner := range owners() {
		if strings.HasPrefix(imported, lib) && path.Dir(f.Path) != owner {
			return fmt.Sprintf("imports %s: only %s talks to it", imported, owner)
		}
	}
	to, ours := strings.CutPrefix(imported, module+"/")
	if !ours {
		allowed := row.Kind != Pure || f.Test || slices.Contains(pureStd(), imported) ||
			slices.Contains(row.Also, imported)
		if !allowed {
			return fmt.Sprintf(
				"the pure package %s imports %s; what it may import is in e2e/lint/layers.go",
				row.Path, imported)
		}
		return ""
	}
	if to == path.Dir(f.Path) {
		return "" // The external test imports what it tests.
	}
	target, _ := rowOf(layers, to)
	switch {
	case f.Test && to == "e2e/testenv":
	case f.Test && row.Kind == Pure || row.Kind == Simulation && f.Test:
		if target.Kind != Pure && (row.Kind != Simulation || target.Kind != Simulation) {
			return fmt.Sprintf("the tests of %s import %s, which is no pure package", row.Path, to)
		}
	case f.Test, row.Kind == Wiring, row.Kind == Proof:
	case to == "cell/lib/text/display": // It is a leaf, and any message may quote user input.
	case to == "cell/tenancy": // Like package cell, it is vocabulary that all layers share.
	case !slices.Contains(row.May, to):
		return fmt.Sprintf("%s may not import %s; the allowed arrows are in e2e/lint/layers.go",
			row.Path, to)
	}
	return ""
}
