package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestEverydayChanges checks docs/internals/common-changes.md against the tree, so that we notice
// when a common change starts to touch more files.
func TestEverydayChanges(t *testing.T) {
	t.Parallel()
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	sources := handWritten(t, root)
	sections := strings.Split(readText(t, root, "docs/internals/common-changes.md"), "\n## ")[1:]
	if len(sections) != 4 {
		t.Fatalf("%d sections, want 4", len(sections))
	}
	heading := regexp.MustCompile("^(.*): (\\d+) files\n\nExample: `([\\w.]+)`")
	row := regexp.MustCompile("(?m)^\\| `(.*?)` \\|")
	for _, section := range sections {
		head := heading.FindStringSubmatch(section)
		if head == nil {
			t.Fatalf("section %.40q names no number of files or no example", section)
		}
		var listed, found []string
		for _, m := range row.FindAllStringSubmatch(section, -1) {
			listed = append(listed, m[1])
		}
		for name, code := range sources {
			if strings.Contains(code, strings.ToLower(head[3])) {
				found = append(found, name)
			}
		}
		slices.Sort(listed)
		slices.Sort(found)
		if !slices.Equal(found, listed) || strconv.Itoa(len(found)) != head[2] {
			t.Errorf("%s: %s is named in\n%v\nthe page says %s files:\n%v",
				head[1], head[3], found, head[2], listed)
		}
	}
}

// handWritten returns the product's Go files and schemas in lower case, without comment lines.
func handWritten(t *testing.T, root string) map[string]string {
	t.Helper()
	tree := loadModule(t)
	names, err := fs.Glob(os.DirFS(root), "proto/fairlead/v1/*.proto")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range tree.Packages {
		for _, f := range p.Files {
			// The console is one more caller of the API: no change has to touch it.
			if !f.Test && !f.Generated && top(p.Dir) != "e2e" && p.Dir != "dataplane/console" {
				names = append(names, f.Path)
			}
		}
	}
	sources := map[string]string{}
	for _, name := range names {
		lines := strings.Split(strings.ToLower(readText(t, root, name)), "\n")
		sources[name] = strings.Join(slices.DeleteFunc(lines, func(line string) bool {
			return strings.HasPrefix(strings.TrimSpace(line), "//")
		}), "\n")
	}
	return sources
}

func readText(t *testing.T, root, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
