package lint

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var namedTest = regexp.MustCompile("`(?:([\\w/]+)\\.)?((?:Test|Fuzz)\\w+)`")

func TestSecurityNamesEveryFuzzTarget(t *testing.T) {
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	listed, dir := map[string]bool{}, ""
	for _, test := range namedTest.FindAllStringSubmatch(readText(t, root, "e2e/lint/security.md"),
		-1) {
		dir = cmp.Or(test[1], dir)
		listed[dir+"."+test[2]] = true
	}
	target := regexp.MustCompile(`\nfunc (Fuzz\w+)\(`)
	err = fs.WalkDir(os.DirFS(root), ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, "_test.go") || file[0] == '.' {
			return err
		}
		for _, found := range target.FindAllStringSubmatch(readText(t, root, file), -1) {
			if name := path.Dir(file) + "." + found[1]; !listed[name] {
				t.Errorf("add %s to the decoders in e2e/lint/security.md", name)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Each control and each decoder in e2e/lint/security.md names a test, and each named test exists.
func TestSecurityNamesRealTests(t *testing.T) {
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	needsTest, rows := false, 0
	for line := range strings.Lines(readText(t, root, "e2e/lint/security.md")) {
		tests := namedTest.FindAllStringSubmatch(line, -1)
		switch {
		case strings.Contains(line, "| Test |"):
			needsTest = true
		case !strings.HasPrefix(line, "|"):
			needsTest = false
		case needsTest && !strings.HasPrefix(line, "|---"):
			rows++
			if tests == nil {
				t.Errorf("this row names no test: %s", line)
			}
		}
		dir := "" // the package defaults to the previous test's
		for _, test := range tests {
			if test[1] != "" {
				dir = test[1]
			}
			if !hasTest(t, root, dir, test[2]) {
				t.Errorf("e2e/lint/security.md names %s, which %q does not have", test[2], dir)
			}
		}
	}
	if rows == 0 {
		t.Error("found no table with the column test")
	}
}

// hasTest reports whether the package in dir has a test with that name.
func hasTest(t *testing.T, root, dir, name string) bool {
	t.Helper()
	files, _ := fs.Glob(os.DirFS(root), dir+"/*_test.go") // the pattern is valid
	return slices.ContainsFunc(files, func(file string) bool {
		return strings.Contains(readText(t, root, file), "\nfunc "+name+"(")
	})
}
