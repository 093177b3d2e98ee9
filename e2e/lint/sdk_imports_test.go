package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Imports of types and imports inside functions count too.
func TestSDKModulesHaveNoImportCycles(t *testing.T) {
	for files, statement := range map[string]string{
		"python/src/fairlead/*.py": `(?m)^\s*from \.(?: import )?(\w+)`,
		"typescript/src/*.ts":      `(?:from |import ?\(?)"\./(\w+)`,
	} {
		imports := moduleImports(t, "../../dataplane/"+files, regexp.MustCompile(statement))
		visited := map[string]bool{}
		var visit func(path []string, name string)
		visit = func(path []string, name string) {
			if i := slices.Index(path, name); i >= 0 {
				t.Errorf("import cycle in %s: %s -> %s",
					files, strings.Join(path[i:], " -> "), name)
			}
			if visited[name] {
				return
			}
			visited[name] = true
			for _, next := range imports[name] {
				visit(append(path, name), next)
			}
		}
		for name := range imports {
			visit(nil, name)
		}
	}
}

// moduleImports returns the sibling modules that each matching file imports.
func moduleImports(t *testing.T, glob string, statement *regexp.Regexp) map[string][]string {
	t.Helper()
	imports := map[string][]string{}
	files, err := filepath.Glob(glob)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name, _, _ := strings.Cut(filepath.Base(file), ".")
		for _, match := range statement.FindAllStringSubmatch(string(text), -1) {
			imports[name] = append(imports[name], match[1])
		}
	}
	if len(imports) == 0 {
		t.Fatalf("found no imports in %s (error: %v)", glob, err)
	}
	return imports
}
