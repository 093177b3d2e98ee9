package harness

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNoBuildRequiresTheUnapprovedRaft(t *testing.T) {
	const root, unapproved = "../..", "github.com/hashicorp/raft v1.8.0"
	nested, err := filepath.Glob(filepath.Join(root, "*", "*", "go.mod"))
	must(t, err)
	released := filepath.Join(releasedSource(t, root), "go.mod")

	for _, file := range append(nested, filepath.Join(root, "go.mod"), released) {
		text, err := os.ReadFile(file)
		must(t, err)
		if strings.Contains(string(text), unapproved) {
			t.Errorf("%s requires %s", file, unapproved)
		}
	}
}
