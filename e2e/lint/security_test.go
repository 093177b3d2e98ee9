package lint

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each control and each decoder in docs/SECURITY.md names a test, and each named test exists.
func TestSecurityNamesRealTests(t *testing.T) {
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile("`(?:([\\w/]+)\\.)?((?:Test|Fuzz)\\w+)`")
	needsTest, rows := false, 0
	for line := range strings.Lines(readText(t, root, "docs/SECURITY.md")) {
		tests := named.FindAllStringSubmatch(line, -1)
		switch {
		case strings.Contains(line, "| test |"):
			needsTest = true
		case !strings.HasPrefix(line, "|"):
			needsTest = false
		case needsTest && !strings.HasPrefix(line, "|---"):
			if rows++; tests == nil {
				t.Errorf("this row names no test: %s", line)
			}
		}
		dir := "" // a test without a package is in that of the one before it
		for _, test := range tests {
			if test[1] != "" {
				dir = test[1]
			}
			files, _ := fs.Glob(os.DirFS(root), dir+"/*_test.go") // the pattern is valid
			if !slices.ContainsFunc(files, func(file string) bool {
				return strings.Contains(readText(t, root, file), "\nfunc "+test[2]+"(")
			}) {
				t.Errorf("docs/SECURITY.md names %s, which %q does not have", test[2], dir)
			}
		}
	}
	if rows == 0 {
		t.Error("found no table with the column test")
	}
}
