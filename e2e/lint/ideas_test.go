package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each row of the table of ideas links to a file that exists, and names a test that exists.
func TestIdeasNameRealFilesAndTests(t *testing.T) {
	const page = "docs/internals/ideas.md"
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}

	_, body, found := strings.Cut(readText(t, root, page), "---|\n")
	if !found {
		t.Fatalf("%s has no table", page)
	}
	rows, _, _ := strings.Cut(body, "\n\n")

	fileAndTest := regexp.MustCompile(`\| \[(\S+)\]\((\S+)\) \| ` + namedTest.String())
	for row := range strings.Lines(rows) {
		match := fileAndTest.FindStringSubmatch(row)
		if match == nil {
			t.Errorf("%s has the row %q, want one with a link to a file and a test", page, row)
			continue
		}

		file, link, dir, test := match[1], match[2], match[3], match[4]
		if want := "../../" + file; link != want {
			t.Errorf("%s links to %s, want %s", page, link, want)
		}
		if _, err := os.Stat(filepath.Join(root, file)); err != nil {
			t.Errorf("%s names the file %s: %v", page, file, err)
		}
		if !hasTest(t, root, dir, test) {
			t.Errorf("%s names %s, which %q does not have", page, test, dir)
		}
	}
}
